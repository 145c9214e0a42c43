/** A separate file, so that the agents' hooks can parse settings without loading any schema. */
export { readSettingsFile, tableOf } from '../../settings/toml-file.ts';
