import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  type webcrypto,
  X509Certificate,
} from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { DAY_MS, MeshError, messageOf, quoted, systemCodeOf } from '../../util/index.ts';
import { fileFault } from '../../platform/files/file-fault.ts';
import { namesIn } from '../../platform/files/if-there.ts';
import { flushPath } from '../../platform/files/replace-file.ts';
import { type Identity, nodeIdOf } from './signatures.ts';

const IDENTITY_DIR_MODE = 0o700;
const WRITABLE_BY_OTHERS = 0o022;
const OPEN_TO_OTHERS = 0o077;
const PRIVATE_AND_DURABLE = { mode: 0o600, flush: true };
export const KEY_FILE = 'key.pem';
export const CERT_FILE = 'cert.pem';
/** A key or a small certificate has less than 1 KiB in PEM. */
const PEM_BYTES_MAX = 16 * 1024;

export interface LoadedIdentity {
  readonly identity: Identity;
  /** PKCS #8, for TLS only. */
  readonly keyPem: string;
  readonly certPem: string;
}

/**
 * Makes a key and certificate if the folder is missing or empty. Damaged ones are never replaced,
 * since a new key means a new node.
 * @throws MeshError `identity_corrupt`, also if others may read the key; `home_not_writable`
 */
export async function loadOrCreateIdentity(
  directory: string,
  nowWallMs: number,
): Promise<LoadedIdentity> {
  const made = isEmptyOrMissing(directory) ? await createIdentity(directory, nowWallMs) : null;
  return made ?? loadIdentity(directory);
}

/**
 * Replaces the node's key. After leaving a mesh, a node could never return with the old one, which
 * is revoked for good.
 * @throws MeshError `home_not_writable`; the old identity is then still in place
 */
export async function renewIdentity(directory: string, nowWallMs: number): Promise<LoadedIdentity> {
  const old = `${directory}.old-${randomBytes(6).toString('hex')}`;
  try {
    renameSync(directory, old);
  } catch (error) {
    if (systemCodeOf(error) !== 'ENOENT') throw notWritable(directory, error);
  }

  let made: LoadedIdentity | null = null;
  try {
    made = await createIdentity(directory, nowWallMs);
  } finally {
    if (made === null && existsSync(old)) renameSync(old, directory);
  }

  // Whatever else lay beside the old key is the user's.
  const others = namesIn(old).filter((name) => name !== KEY_FILE && name !== CERT_FILE);
  for (const name of others) renameSync(join(old, name), join(directory, name));
  rmSync(old, { recursive: true, force: true });
  return made ?? loadIdentity(directory);
}

function isEmptyOrMissing(directory: string): boolean {
  try {
    return readdirSync(directory).length === 0;
  } catch (error) {
    // The folder is missing, or its path leads through a file. In the second case, making it will
    // fail with the reason.
    if (!existsSync(directory)) return true;
    throw corrupt(directory, `cannot be read as a folder (${messageOf(error)})`, error);
  }
}

/**
 * Renames a complete folder, so a crash can't leave half an identity.
 * @returns null if another process was faster
 */
async function createIdentity(
  directory: string,
  nowWallMs: number,
): Promise<LoadedIdentity | null> {
  const keys = generateKeyPairSync('ed25519');
  const identity = identityOf(keys.privateKey, keys.publicKey);
  const certPem = await selfSignedCertificate(identity, nowWallMs);
  const keyPem = keys.privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();

  const temporary = `${directory}.tmp-${randomBytes(6).toString('hex')}`;
  let isWritten = false;
  try {
    mkdirSync(dirname(directory), { recursive: true, mode: IDENTITY_DIR_MODE });
    mkdirSync(temporary, { mode: IDENTITY_DIR_MODE });
    chmodSync(temporary, IDENTITY_DIR_MODE);
    writeFileSync(join(temporary, KEY_FILE), keyPem, PRIVATE_AND_DURABLE);
    writeFileSync(join(temporary, CERT_FILE), certPem, PRIVATE_AND_DURABLE);
    flushPath(temporary);
    isWritten = true;
    renameSync(temporary, directory);
    flushPath(dirname(directory));
  } catch (error) {
    if (existsSync(temporary)) rmSync(temporary, { recursive: true, force: true });
    const wasAnotherFaster = isWritten && ['ENOTEMPTY', 'EEXIST'].includes(systemCodeOf(error));
    if (wasAnotherFaster) return null;
    throw notWritable(directory, error);
  }
  return { identity, keyPem, certPem };
}

function loadIdentity(directory: string): LoadedIdentity {
  const keyPath = join(directory, KEY_FILE);
  const certPath = join(directory, CERT_FILE);
  requireProtectedFolder(directory);
  const keyPem = readPem(keyPath);
  const certPem = readPem(certPath);
  requirePrivateKeyFile(keyPath);

  const privateKey = readOrCorrupt(keyPath, 'is not a private key', () => createPrivateKey(keyPem));
  if (privateKey.asymmetricKeyType !== 'ed25519') throw corrupt(keyPath, 'is not an Ed25519 key');

  const unreadable = 'is not a certificate';
  const certificate = readOrCorrupt(certPath, unreadable, () => new X509Certificate(certPem));
  const isOfKey = readOrCorrupt(certPath, unreadable, () =>
    certificate.checkPrivateKey(privateKey),
  );
  if (!isOfKey) throw corrupt(certPath, `does not belong to the key in ${keyPath}`);
  if (!certificate.verify(certificate.publicKey)) throw corrupt(certPath, 'has a wrong signature');

  const identity = identityOf(privateKey, createPublicKey(privateKey));
  return { identity, keyPem, certPem };
}

function requireProtectedFolder(directory: string): void {
  if ((statSync(directory).mode & WRITABLE_BY_OTHERS) === 0) return;
  throw corrupt(
    directory,
    'is writable by other users',
    undefined,
    `run: chmod 700 ${quoted(directory)}`,
  );
}

function requirePrivateKeyFile(path: string): void {
  if ((statSync(path).mode & OPEN_TO_OTHERS) === 0) return;
  const remedy = `if nobody else can have read it, run: chmod 600 ${quoted(path)}`;
  throw corrupt(path, 'is readable by other users, who may have copied the key', undefined, remedy);
}

function identityOf(privateKey: KeyObject, publicKey: KeyObject): Identity {
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  return { nodeId: nodeIdOf(spki), spki, sign: (bytes) => sign(null, bytes, privateKey) };
}

/**
 * @throws MeshError `identity_corrupt` if the file is missing or too large; `io` for known faults
 *   of the system
 */
function readPem(path: string): string {
  try {
    if (statSync(path).size > PEM_BYTES_MAX)
      throw corrupt(path, 'is far larger than a key or certificate');
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (error instanceof MeshError) throw error;
    const problem =
      systemCodeOf(error) === 'ENOENT' ? 'is missing' : `cannot be read (${messageOf(error)})`;
    throw fileFault(error, path) ?? corrupt(path, problem, error);
  }
}

function readOrCorrupt<T>(path: string, problem: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw corrupt(path, problem, error);
  }
}

const RESTORE_ADVICE =
  'restore it from a backup, or, to start as a new node that must be invited again, move the identity folder away';

function corrupt(
  path: string,
  problem: string,
  cause?: unknown,
  remedy = RESTORE_ADVICE,
): MeshError {
  return new MeshError(
    'identity_corrupt',
    `${path} ${problem}. Nothing was changed. To go on, ${remedy}`,
    cause,
  );
}

function notWritable(path: string, cause: unknown): MeshError {
  const why = `cannot make the identity in ${path} (${messageOf(cause)})`;
  const message = `${why}. Nothing was changed. Check the folder's owner, mode and free space, or choose another with --home`;
  return new MeshError('home_not_writable', message, cause);
}

/**
 * Trust depends on the key, not on dates. So the certificate is valid for so long that no software
 * complains.
 */
const VALID_YEARS = 20;

/**
 * Returns PEM. The X.509 library is loaded only here, since that takes 190 ms. It signs through a
 * stand-in for WebCrypto, since an identity does not hand out its private key.
 */
async function selfSignedCertificate(identity: Identity, nowWallMs: number): Promise<string> {
  // The X.509 library fails to load without this polyfill.
  await import('reflect-metadata');
  const { X509CertificateGenerator, BasicConstraintsExtension } = await import('@peculiar/x509');
  const subtle = {
    sign: async (_algorithm: unknown, _key: unknown, bytes: ArrayBuffer) =>
      identity.sign(Buffer.from(bytes)),
  };
  const algorithm = { name: 'Ed25519' };
  const certificate = await X509CertificateGenerator.create(
    {
      // A serial number must be positive, which the first byte ensures.
      serialNumber: `01${randomBytes(15).toString('hex')}`,
      subject: `CN=${identity.nodeId}`,
      issuer: `CN=${identity.nodeId}`,
      // One day earlier, for peers whose clocks are behind.
      notBefore: new Date(nowWallMs - DAY_MS),
      notAfter: new Date(nowWallMs + VALID_YEARS * 365.25 * DAY_MS),
      publicKey: Buffer.from(identity.spki),
      signingKey: { algorithm } as unknown as webcrypto.CryptoKey,
      signingAlgorithm: algorithm,
      // Says, as a critical extension, that this is no certificate authority.
      extensions: [new BasicConstraintsExtension(false, undefined, true)],
    },
    { subtle } as unknown as webcrypto.Crypto,
  );
  return `${certificate.toString('pem')}\n`;
}
