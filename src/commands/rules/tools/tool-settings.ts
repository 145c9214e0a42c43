// The settings that tools have in a user's home. A setting counts unless it is known to change no
// result.
import {
  assignments,
  OF_A_LOGIN,
  type UserSettings,
} from '../../../toolchains/forms/user-settings.ts';

const GRADLE_HARMLESS =
  /^(?:org\.gradle\.(?:daemon|parallel|caching|workers|console|priority|vfs|logging|warning|welcome|configur|java\.)|systemProp\.https?|signing)/;
export const GRADLE_SETTINGS: UserSettings = {
  places: ['~/.gradle/gradle.properties', '$GRADLE_USER_HOME/gradle.properties'],
  form: assignments,
  // The arguments of a daemon's JVM mostly give it memory, but may set properties.
  // A value that is not known counts as setting one.
  counts: (key, _, value = '-D') =>
    key.endsWith('.jvmargs')
      ? /-D(?!file\.encoding=UTF-8)/.test(value)
      : !GRADLE_HARMLESS.test(key) && !OF_A_LOGIN.test(key),
};
