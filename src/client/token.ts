/** The invitation token's decoder for clients. It is kept out of types.ts, because it loads the validation code. */
export { decodeToken } from '../protocol/pairing.ts';
