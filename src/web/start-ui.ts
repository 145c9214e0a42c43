// The page of `meshwork ui`.
//
// The command runs a small HTTP server on localhost (`server.ts`), which admits only the browser
// that brings the token of its address. The server is a client of the daemon like any other. While
// a page is open, `feed.ts` gathers the jobs and the load of all nodes, and sends the page what is
// new to it; `api-routes.ts` answers its other requests. `page/` runs in the browser, and has its
// own tsconfig.json. It is written with Preact, and begins at `page/main.tsx`. `api-types.ts` is
// all that server and page share. docs/ui.md has the user's view.

import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { ifThere } from '../platform/if-there.ts';
import { system } from '../platform/system/this-system.ts';
import type { ApiClient } from '../client/api-client.ts';
import { createHandlers, type Connect, type Examine } from './api-routes.ts';
import { PageServer } from './server.ts';

const NOT_WRITABLE = ['ENOENT', 'ENOTDIR', 'EACCES', 'EPERM', 'EROFS', 'ENOSPC', 'EDQUOT'];

interface UiOptions {
  readonly connect: Connect;
  readonly examine: Examine;
  /** The folder with the built files of the page. */
  readonly folder: string;
  /** The port of localhost for the page. With 0, the system chooses a free one. */
  readonly port: number;
}

/**
 * Serves the page of the mesh until `close`.
 * @throws MeshError `port_in_use`
 */
export async function startUi(options: UiOptions) {
  let client: ApiClient | undefined;
  let connecting: Promise<ApiClient> | null = null;
  // All requests share one connection, which is made anew when it is lost.
  const api: Connect = async () => {
    if (client?.closed === false) return client;
    connecting ??= options.connect().finally(() => (connecting = null));
    return (client = await connecting);
  };
  const server = new PageServer(options.folder, createHandlers(api, options.examine));
  const address = await server.listen(options.port);
  let folder: string | null = null;
  const removeFolder = (): void =>
    void (folder !== null && rmSync(folder, { recursive: true, force: true }));
  void server.whenTokenUsed.then(removeFolder);
  return {
    address,
    /**
     * Opens the page in the user's browser.
     * @param onFailure is called with the reason if that fails
     */
    open(onFailure: (why: string) => void): void {
      // Other accounts can read a browser's arguments, so the address goes into a file that only
      // the user can read. It lies in the home directory, since snap browsers, as on Ubuntu, can
      // read neither /tmp nor hidden folders.
      const made = (parent: string): string => mkdtempSync(join(parent, 'meshwork-ui-'));
      folder = ifThere(() => made(homedir()), NOT_WRITABLE) ?? made(tmpdir());
      const file = join(folder, 'open.html');
      writeFileSync(
        file,
        `<!doctype html><meta http-equiv="refresh" content="0;url=${address}">\n`,
        { mode: 0o600 },
      );
      const program = process.env['BROWSER']?.split(':')[0] || system.opensFiles;
      spawn(program, [file], { stdio: 'ignore', detached: true })
        .on('error', () => onFailure(`${program} can't be started`))
        .on('exit', (code) => code !== 0 && onFailure(`${program} has failed`))
        .unref();
    },
    close(): void {
      server.close();
      removeFolder();
      client?.close();
    },
  };
}
