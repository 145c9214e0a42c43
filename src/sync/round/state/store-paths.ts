import { join } from 'node:path';

/** Describes the project. Its time is that of the last start of a job on another node. */
export const PROJECT_FILE = 'project.json';

/** Holds a folder for each project, which is named by the project's key. */
export const storesIn = (workspaces: string): string => join(workspaces, 'projects');
