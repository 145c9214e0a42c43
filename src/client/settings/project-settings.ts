/**
 * A separate file, so that the shims can parse a project's settings without loading the sync
 * engine.
 */
export { checkProjectSettings } from '../../sync/origin/project-settings.ts';
