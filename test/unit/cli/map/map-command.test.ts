import { expect, it } from 'vitest';
import { mapCommand } from '../../../../src/cli/map/map-command.ts';
import { homeAt } from '../../../../src/settings/home-paths.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const connect = () => Promise.reject(new Error('the words were accepted'));

it.each(['echo :::: file ::: a', 'echo :::+ b ::: a', 'echo ::: a :::: file', 'echo ::: a ::: b'])(
  '`map %s` is refused for its second list of arguments',
  async (line) => {
    const words = line.split(' ');
    const context = { home: homeAt(folder()), cliPath: '', json: false, connect, words };
    await expect(mapCommand(context, {})).rejects.toThrow('arguments are given once');
  },
);
