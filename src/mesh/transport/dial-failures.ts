import type { IncomingMessage } from 'node:http';
import { messageOf, systemCodeOf } from '../../util/index.ts';
import { type HelloFault, type HelloRefusal, REVOKED_TEXT } from '../../protocol/mesh/hello.ts';
import { PROTOCOL, type ProtocolRange } from '../../protocol/version.ts';
import type { DialFailure } from './link-interface.ts';

const UNREACHABLE = [
  'EHOSTDOWN',
  'ENETUNREACH',
  'ENETDOWN',
  'EADDRNOTAVAIL',
  'EAFNOSUPPORT',
  'EINVAL',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EAI_FAIL',
  'EACCES',
  'EPERM',
];

export function failureOfError(error: unknown, at: string): DialFailure {
  const code = systemCodeOf(error);
  if (code === 'ECONNREFUSED') return { kind: 'refused', message: `nobody listens at ${at}` };
  if (code === 'ETIMEDOUT') return { kind: 'timeout', message: `${at} did not answer` };
  const message = `${at} cannot be reached (${code})`;
  if (code === 'EHOSTUNREACH') return { kind: 'unreachable', message, isNoRoute: true };
  if (UNREACHABLE.includes(code)) return { kind: 'unreachable', message };
  return { kind: 'other', message: `the connection to ${at} failed: ${messageOf(error)}` };
}

export function failureOfStatus(
  { statusCode: status = 0, statusMessage }: IncomingMessage,
  at: string,
): DialFailure {
  const node = `the node at ${at}`;
  if (statusMessage === REVOKED_TEXT)
    return { kind: 'revoked', message: `${node} says that this node was revoked` };
  if (status === 401 || status === 403)
    return {
      kind: 'untrusted',
      message: `${node} does not trust this node: it is in another mesh, or revoked`,
    };
  if (status === 429 || status === 503)
    return { kind: 'other', message: `${node} takes no more connections now` };
  return {
    kind: 'other',
    message: `${at} is no meshwork node of this version (HTTP status ${status})`,
  };
}

/** @param fault what is wrong with the other node's hello, or why that node has refused ours */
export function failureOfHello(
  fault: HelloFault | { code: 'refused'; refusal: HelloRefusal },
  at: string,
): DialFailure {
  switch (fault.code) {
    case 'wrong_mesh':
      return inAnotherMesh(at);
    case 'bad_hello':
      return {
        kind: 'other',
        message: `the node at ${at} sent a malformed hello (${fault.detail})`,
      };
    case 'protocol_mismatch':
      return failureOfProtocol(fault.theirs, at);
    case 'refused':
      return failureOfRefusal(fault.refusal, at);
  }
}

function failureOfRefusal({ code, protocol }: HelloRefusal, at: string): DialFailure {
  if (code === 'wrong_mesh') return inAnotherMesh(at);
  if (code === 'bad_hello')
    return { kind: 'other', message: `the node at ${at} could not read this node's hello` };
  return failureOfProtocol({ oldest: protocol, newest: protocol }, at);
}

const inAnotherMesh = (at: string): DialFailure => ({
  kind: 'untrusted',
  message: `the node at ${at} is in another mesh`,
});

export function failureOfProtocol(theirs: ProtocolRange, at: string): DialFailure {
  const remedy =
    theirs.newest < PROTOCOL
      ? 'install this version of meshwork there'
      : 'install its version of meshwork here';
  const message = `the node at ${at} has protocol ${theirs.newest}, which is too far from this node's ${PROTOCOL} for a link: ${remedy}`;
  return { kind: 'protocol_mismatch', message, theirs };
}
