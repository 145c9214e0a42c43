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
import { ifThere } from '../platform/files/if-there.ts';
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
  const daemon = sharedConnection(options.connect);
  const server = new PageServer(options.folder, createHandlers(daemon.connect, options.examine));
  const address = await server.listen(options.port);

  let redirectFolder: string | null = null;
  const removeRedirect = (): void => {
    if (redirectFolder !== null) rmSync(redirectFolder, { recursive: true, force: true });
  };
  void server.whenTokenUsed.then(removeRedirect);

  return {
    address,
    /**
     * Opens the page in the user's browser.
     * @param onFailure is called with the reason if that fails
     */
    open(onFailure: (why: string) => void): void {
      // Other accounts can read a browser's arguments, so the address goes into a file that only
      // the user can read.
      redirectFolder = makeFolderForBrowser();
      const file = join(redirectFolder, 'open.html');
      const redirect = `<!doctype html><meta http-equiv="refresh" content="0;url=${address}">\n`;
      writeFileSync(file, redirect, { mode: 0o600 });
      openInBrowser(file, onFailure);
    },
    close(): void {
      server.close();
      removeRedirect();
      daemon.close();
    },
  };
}

/** All requests share one connection, which is made anew when it is lost. */
function sharedConnection(connectAnew: Connect) {
  let client: ApiClient | undefined;
  let connecting: Promise<ApiClient> | null = null;

  const connect: Connect = async () => {
    if (client?.closed === false) return client;
    connecting ??= connectAnew().finally(() => (connecting = null));
    client = await connecting;
    return client;
  };
  return { connect, close: (): void => client?.close() };
}

/** The home is tried first, since snap browsers, as on Ubuntu, read neither /tmp nor hidden folders. */
function makeFolderForBrowser(): string {
  const makeIn = (parent: string): string => mkdtempSync(join(parent, 'meshwork-ui-'));
  return ifThere(() => makeIn(homedir()), NOT_WRITABLE) ?? makeIn(tmpdir());
}

function openInBrowser(file: string, onFailure: (why: string) => void): void {
  const program = process.env['BROWSER']?.split(':')[0] || system.fileOpener;
  spawn(program, [file], { stdio: 'ignore', detached: true })
    .on('error', () => onFailure(`${program} can't be started`))
    .on('exit', (code) => code !== 0 && onFailure(`${program} has failed`))
    .unref();
}
