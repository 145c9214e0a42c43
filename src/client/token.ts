/** Apart from the other types for clients, since it brings the validation code along. */
export { decodeToken } from '../protocol/pairing.ts';
