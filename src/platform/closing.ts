import { closeSync } from 'node:fs';

/** A file descriptor, an object that holds one, or an object that closes itself. */
type Resource = number | { readonly fd: number } | { close(): void };

function close(resource: Resource): void {
  if (typeof resource === 'number') closeSync(resource);
  else if ('close' in resource) resource.close();
  else closeSync(resource.fd);
}

/** Calls `use`, then closes the resource, also after an exception. For an async `use`, call `closingAsync`. */
export function closing<R extends Resource, T>(resource: R, use: (resource: R) => T): T {
  try {
    return use(resource);
  } finally {
    close(resource);
  }
}

/** Like `closing`, but closes the resource once the promise of `use` has settled. */
export async function closingAsync<R extends Resource, T>(resource: R, use: (open: R) => Promise<T> | T): Promise<T> {
  try {
    return await use(resource);
  } finally {
    close(resource);
  }
}
