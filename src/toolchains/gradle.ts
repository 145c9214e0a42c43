import { wordsIn } from '../util/index.ts';
import { of } from './forms/commands.ts';
import { plainValueOf, valuesIn } from './forms/setting-values.ts';
import { type Manifest, nearest } from './forms/tool-reads.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { assignments, OF_A_LOGIN, type UserSettings } from './forms/user-settings.ts';
import { JAVA_CLIENTS } from './java.ts';

/** Bound tasks that Gradle also takes in a short form, such as `iD` for installDebug. */
const ABBREVIATED_TASKS =
  wordsIn(`bootRun bootTestRun bootBuildImage quarkusDev installDebug installRelease
  uninstallAll connectedCheck connectedAndroidTest connectedDebugAndroidTest publishToMavenLocal publishPlugins
  publishToMavenCentral publishAllPublicationsToMavenRepository publishAndReleaseToMavenCentral jibDockerBuild`);

const camelWords = (task: string): readonly string[] => task.split(/(?=[A-Z])/);

/** The task that is meant by a path such as `:app:iD`. */
function gradleTask(path: string): string {
  const name = path.replace(/^.*[:/.]/, '');
  const typed = camelWords(name);
  const isMeant = (words: readonly string[]): boolean =>
    words.length === typed.length && typed.every((start, at) => words[at]?.startsWith(start));
  return ABBREVIATED_TASKS.find((task) => isMeant(camelWords(task))) ?? name;
}

const GRADLE_HARMLESS =
  /^(?:org\.gradle\.(?:daemon|parallel|caching|workers|console|priority|vfs|logging|warning|welcome|configur|java\.)|systemProp\.https?|signing)/;
const GRADLE_SETTINGS: UserSettings = {
  places: ['~/.gradle/gradle.properties', '$GRADLE_USER_HOME/gradle.properties'],
  form: assignments,
  // The arguments of a daemon's JVM mostly give it memory, but may set properties.
  // A value that is not known counts as setting one.
  counts: (key, _, value = '-D') =>
    key.endsWith('.jvmargs')
      ? /-D(?!file\.encoding=UTF-8)/.test(value)
      : !GRADLE_HARMLESS.test(key) && !OF_A_LOGIN.test(key),
};

const QUOTED_LOGIN = /(username|password|token)[ \t=(]+["'][^"'\n]*/gi;
/** An init script is a program that can change any build, so all of it counts but its logins. */
const INIT_SCRIPTS: UserSettings = {
  places: ['~/.gradle', '$GRADLE_USER_HOME'],
  filesIn: { '.': /^init\.gradle(?:\.kts)?$/, 'init.d': /\.gradle(?:\.kts)?$/ },
  form: (text) => {
    const lines = text.replaceAll(QUOTED_LOGIN, '$1').match(/\S.*/g) ?? [];
    return lines.map((line) => ['init scripts', line]);
  },
  counts: () => true,
};

const SETTINGS_SCRIPT: Manifest = {
  paths: [/\b(?:includeBuild|file)[ \t]*(?:\([ \t]*)?["']([^"'\n]+)["']/g],
};

export const gradle: Toolchain = {
  programs: {
    gradle: {
      needs: 'java',
      isAlwaysInPath: true,
      valuedOptions: `-p -x -b -c -I -g -D -P -F -M --project-dir --exclude-task
        --build-file --settings-file --init-script --gradle-user-home --project-cache-dir
        --include-build --console --warning-mode --max-workers --priority --tests --args
        --configuration --image --task`,
      changesFolderBy: 'option',
      tasks: {
        are: 'all operands',
        listedAmong: 'builds',
        isBuildTool: true,
        plainName: gradleTask,
        checksOfPlugins: /^(?:ktlint|spotless)\w*Check$|^detekt(?:[A-Z]|$)/,
      },
    },
  },
  usualLines: [
    {
      files: 'build.gradle build.gradle.kts settings.gradle settings.gradle.kts',
      lines: ['gradle test'],
      startedBy: { gradlew: './gradlew' },
    },
  ],
  commands: {
    // All its calls are builds, by `tasks`. These only write into the project, despite their names.
    builds: of('gradle', 'installDist, installShadowDist, installBootDist, jibBuildTar'),
    checks: [],
    light: [],
    bound: of(
      'gradle',
      `release, releaseSonatype*, closeAndRelease*, closeSonatype*, connected*, jib*, docker*
      bootBuildImage, composeUp, composeDown, flyway*, liquibase*, run, runIde, runServer
      runClient, bootTestRun, appRun, appStart, jettyRun, tomcatRun, quarkusRun, jsBrowserRun
      wasmJsBrowserRun, --stop, --foreground, --scan, sonar, sonarqube, coveralls*`,
    ),
    live: of(
      'gradle',
      'bootRun, quarkusDev, jsBrowserDevelopmentRun, wasmJsBrowserDevelopmentRun, --continuous, -t',
    ),
  },
  // A pass names its skipped tests only if `testLogging` has that event.
  testSummaries: [
    {
      of: 'gradle test, gradle check',
      counts: /> Task \S*:test$| (SKIPPED)$(?<=\S > (?!Task ).{1,300})/,
      namesTests: /^--tests\b/,
    },
  ],
  machineCode: null,
  dependencies: [],
  serverClients: {
    manifests: /^(?:build|settings)\.gradle(?:\.kts)?$/,
    dependenciesIn: (text) => valuesIn([/["'][\w.-]+:([\w-]+)/g], text),
    members: [/(?:\binclude[ (]*|, *)["']:?([\w-]+)["']/g],
    names: JAVA_CLIENTS,
  },
  reads: [
    {
      readBy: 'gradle',
      above: [nearest('settings.gradle settings.gradle.kts')],
      manifests: { 'settings.gradle': SETTINGS_SCRIPT, 'settings.gradle.kts': SETTINGS_SCRIPT },
      settings: [GRADLE_SETTINGS, INIT_SCRIPTS],
      store: 'mavenLocal',
      outputs: [
        {
          files: 'build.gradle build.gradle.kts',
          finds: [
            /\b(?:buildDir|buildDirectory|destinationDirectory)(?:\.set)?[ \t]*[=(][^"'\n]{0,80}("[^"\n]+"|'[^'\n]+')/g,
          ],
        },
        {
          files: 'gradle.properties',
          userSettings: GRADLE_SETTINGS,
          finds: [plainValueOf('buildDir')],
        },
      ],
    },
  ],
  caches: {
    others: '.gradle',
    // A user's `gradle.properties` may lie in that folder, too.
    record:
      /(?:^|\/)\.gradle(?=\/(?:\d[^/]*|buildOutputCleanup|configuration-cache|noVersion|vcs-1)\/|\/file-system\.probe$)/,
  },
  variables: { settings: 'GRADLE_*', perNode: 'GRADLE_USER_HOME' },
};
