// How the programs that run notebooks choose a kernel.
import type { UserSettings } from '../forms/user-settings.ts';

/** Matches a program with its words, joined by spaces. */
export const RUNS_NOTEBOOKS =
  /^(?:jupyter[ -](?:execute|run|nbconvert.* --execute)|papermill|pytest.* --nb(?:make|val))\b/;
export const KERNEL_OPTION = /(?:--\S*kernel(?:_name)?|^papermill.* -k)[ =](\S+)/;
export const KERNEL_OF_NOTEBOOK = /"kernelspec":\s*\{[^{}]*?"name":\s*"([^"]+)"/;
/** Any environment with Jupyter has this one. */
export const USUAL_KERNEL = 'python3';

export const OWN_KERNELS: Pick<UserSettings, 'places'> = {
  places: [
    '~/.local/share/jupyter/kernels',
    '~/Library/Jupyter/kernels',
    '$XDG_DATA_HOME/jupyter/kernels',
    '$JUPYTER_DATA_DIR/kernels',
  ],
};
