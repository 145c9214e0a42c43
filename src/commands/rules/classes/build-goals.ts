// Extracts the goals from command lines of build tools (make, Gradle, Maven, sbt), for matching by
// class patterns.
import {
  type CommandArg,
  type Operands,
  operandsOf,
} from '../../../settings/rules/command-pattern.ts';
import { byNames } from '../word-lists.ts';

/** Returns the other names by which a class pattern may refer to a goal. */
type NamesOf = (goal: string) => readonly string[];

/**
 * Tools whose operands are goals of equal rank, so that `make all install` also counts as
 * `make install`.
 */
const GOAL_NAMERS: ReadonlyMap<string, NamesOf> = byNames<NamesOf>({
  'make ninja rake just task ant idf.py': () => [],
  gradle: gradleTask,
  mvn: mavenGoal,
  sbt: sbtTasks,
  mill: (target) => [target.slice(target.lastIndexOf('.') + 1)],
});

/**
 * Tasks that act on this machine and that Gradle also takes in a short form, such as `iD` for
 * installDebug.
 */
const ABBREVIATED_TASKS = [
  'bootRun',
  'bootTestRun',
  'bootBuildImage',
  'quarkusDev',
  'installDebug',
  'installRelease',
  'uninstallAll',
  'connectedCheck',
  'connectedAndroidTest',
  'connectedDebugAndroidTest',
  'publishToMavenLocal',
  'publishToMavenCentral',
  'publishPlugins',
  'publishAllPublicationsToMavenRepository',
  'publishAndReleaseToMavenCentral',
  'jibDockerBuild',
];

const camelWords = (task: string): readonly string[] => task.split(/(?=[A-Z])/);

/**
 * Strips the project from `:app:installDebug`, and adds the ABBREVIATED_TASKS that a short form
 * like `iD` may mean.
 */
function gradleTask(path: string): readonly string[] {
  const task = path.slice(path.lastIndexOf(':') + 1);
  const typed = camelWords(task);
  if (typed.length < 2) return [task];
  const meant = ABBREVIATED_TASKS.filter((name) => {
    const words = camelWords(name);
    return (
      words.length === typed.length && typed.every((start, at) => words[at]?.startsWith(start))
    );
  });
  return [task, ...meant];
}

/**
 * `org.apache.maven.plugins:maven-deploy-plugin:3.1.1:deploy-file@here` counts as
 * deploy:deploy-file.
 */
function mavenGoal(goal: string): readonly string[] {
  const coordinates = goal.replace(/@.*/, '').split(':');
  // A phase such as `install` and a short form such as `deploy:deploy-file` stay as they are.
  if (coordinates.length <= 2) return [coordinates.join(':')];

  const [, artefact = ''] = coordinates;
  const plugin = artefact.replace(/^maven-(?=.*-plugin$)|(?:-maven)?-plugin$/g, '');
  return [`${plugin}:${coordinates.at(-1) ?? ''}`];
}

/** One word may hold several tasks: `clean; +core/publishLocal` is clean and publishLocal. */
function sbtTasks(line: string): readonly string[] {
  return line.split(';').flatMap((command) => {
    const task = /^\s*(?:\+\+\S+\s+)?\+?\s*(\S+)/.exec(command)?.[1];
    return task === undefined ? [] : [task.replace(/^.*[/:]/, '')];
  });
}

/**
 * Lists a command's goals, each with all names that patterns may use. For tools without goals: the
 * whole command.
 */
export function goalsOf(
  tool: string,
  args: readonly CommandArg[],
): readonly (readonly Operands[])[] {
  const command = operandsOf(tool, args);
  const otherNamesOf = GOAL_NAMERS.get(tool);
  if (otherNamesOf === undefined || command.operands.length === 0) return [[command]];
  return [...new Set(command.operands)].map((goal) =>
    [goal, ...otherNamesOf(goal)].map((name) => ({ operands: [name], options: command.options })),
  );
}
