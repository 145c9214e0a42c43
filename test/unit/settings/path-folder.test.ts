import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { removeHome } from '../../../src/settings/remove-home.ts';
import { folderForPath } from '../../../src/settings/path-folder.ts';
import { filesBelow, temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();

function folderNamed(name: string): string {
  const path = join(newFolder(), name);
  mkdirSync(path, { recursive: true, mode: 0o700 });
  return path;
}

describe('the folder for the PATH', () => {
  const ofMac = () => homeAt(folderNamed('Application Support/meshwork'));
  const account = () => ({ HOME: newFolder(), XDG_RUNTIME_DIR: newFolder() });

  it('the folder for the PATH is MESHWORK_HOME if that has a plain path', () => {
    const home = homeAt(folderNamed('.local/größe'));
    expect(folderForPath(home, account())).toBe(home.path);
  });

  it.each(['a b', "it's", 'a(1)', 'a:b', 'a$b'])(
    "the folder for the PATH lies in the user's home if MESHWORK_HOME is named %s",
    (name) => {
      const env = account();
      expect(dirname(folderForPath(homeAt(folderNamed(name)), env))).toBe(env.HOME);
    },
  );

  it('the folder for the PATH is not a MESHWORK_HOME that is a link to a path with a blank', () => {
    const link = join(newFolder(), 'link');
    symlinkSync(ofMac().path, link);
    const env = account();
    expect(dirname(folderForPath(homeAt(link), env))).toBe(env.HOME);
  });

  it('the folder for the PATH avoids a HOME with a blank', () => {
    const env = { ...account(), HOME: folderNamed('Ada Lovelace') };
    expect(dirname(folderForPath(ofMac(), env))).toBe(env.XDG_RUNTIME_DIR);
  });

  it('the folder for the PATH avoids a place in which others could replace it', () => {
    const env = account();
    chmodSync(env.HOME, 0o777);
    expect(dirname(folderForPath(ofMac(), env))).toBe(env.XDG_RUNTIME_DIR);
  });

  it('the folder for the PATH is never a link that somebody has put in its place', () => {
    const home = ofMac();
    const env = account();
    const folder = folderForPath(home, env);
    rmSync(folder, { recursive: true });
    symlinkSync(newFolder(), folder);
    expect(dirname(folderForPath(home, env))).toBe(env.XDG_RUNTIME_DIR);
  });

  it('the folder for the PATH comes back at its place once it is gone, as after a reboot', () => {
    const home = ofMac();
    const folder = folderForPath(home, account());
    rmSync(folder, { recursive: true });
    expect(folderForPath(home, account())).toBe(folder);
    expect(existsSync(folder)).toBe(true);
  });

  it('the folder for the PATH is removed with its node', () => {
    const home = ofMac();
    const env = account();
    writeTree(folderForPath(home, env), { 'shims/a': '', 'jobs/build-catchers/b': '' });
    removeHome(home);
    expect(readdirSync(env.HOME)).toEqual([]);
  });

  it('a home whose shims have been used is removed whole', () => {
    const home = ofMac();
    writeTree(home.shims, { 'meshwork-shim': '', writable: '' });
    expect(removeHome(home)).toBeNull();
  });

  it("the folder for the PATH keeps a user's file when its node is removed", () => {
    const home = ofMac();
    const folder = folderForPath(home, account());
    writeTree(folder, { 'shims/a': '', mine: '' });
    removeHome(home);
    expect(filesBelow(folder)).toEqual(['mine']);
  });

  it('the folder for the PATH outlasts the removal of a copy of its node', () => {
    const home = ofMac();
    const copy = ofMac();
    const folder = folderForPath(home, account());
    writeTree(folder, { 'shims/a': '' });
    cpSync(home.path, copy.path, { recursive: true });
    removeHome(copy);
    expect(filesBelow(folder)).toEqual(['shims/a']);
  });
});
