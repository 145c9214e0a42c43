// Build tools such as Gradle, Bazel and sccache leave servers running, which must not be shared
// between views. A command sees its project at the origin's path in a view. A server that was
// started outside, or in another view, finds other files at that path. This table says for each
// tool how its commands are kept from such a server.
import { wordsIn } from '../../../util/index.ts';

/**
 * Every command in a view has this variable. It names a folder with a short path that only this
 * view has.
 */
export const VIEW_VARIABLE = 'MW_VIEW';

/** Stands in the table for the view's private folder. */
const OWN = '<own>';
/** Stands in the table for a folder beside the tree, which outlives the view. */
const KEPT = '<kept>';
/** Stands in the table for a port that only this view uses. */
const PORT = '<port>';

interface ServerTool {
  /**
   * These variables override those of the node's account. A submitter's different value is sent
   * only with `--env`.
   */
  readonly variables?: Readonly<Record<string, string>>;
  /** These words are added to the values that the variables have already. */
  readonly appended?: Readonly<Record<string, string>>;
  /**
   * For programs that no variable controls: the shell line that runs instead. `$mw_program` is the
   * real program.
   */
  readonly wrapper?: { readonly programs: string; readonly line: string };
  /** A shell line that runs before each command. `$mw_root` is the project's path. */
  readonly before?: string;
  /**
   * A server whose command line or environment has this text lives on between commands, until its
   * view ends. Without a view it may end with its command, which does not count it as left running.
   */
  readonly marker?: string;
}

/**
 * A command whose node meshwork chose gets this also without a view. The daemon of nx has no marker,
 * so it would count as left running, and keep its command from other nodes. A node that the user
 * chose keeps the daemon, which `nx watch` needs.
 */
export const WITHOUT_NX_DAEMON = { NX_DAEMON: 'false' };

const SERVER_TOOLS: Readonly<Record<string, ServerTool>> = {
  sccache: {
    // The socket is abstract (it has no file), since under `make -j` each compiler would replace a
    // socket file with that of its own server. Old versions of sccache know only the port. Two
    // servers must not share a cache folder.
    variables: {
      SCCACHE_SERVER_UDS: String.raw`\x00${OWN}/sccache-${PORT}`,
      SCCACHE_SERVER_PORT: PORT,
      SCCACHE_DIR: `${KEPT}/sccache`,
    },
    marker: 'SCCACHE_START_SERVER=1',
  },
  Gradle: {
    appended: { GRADLE_OPTS: `-Dorg.gradle.daemon.registry.base=${OWN}/gradle` },
    marker: 'org.gradle.launcher.daemon.bootstrap.GradleDaemon',
  },
  Kotlin: {
    appended: { GRADLE_OPTS: `-Dkotlin.daemon.options=runFilesPath=${OWN}/kotlin` },
    marker: 'org.jetbrains.kotlin.daemon.KotlinCompileDaemon',
  },
  mvnd: {
    variables: { MVND_DAEMON_STORAGE: `${OWN}/mvnd` },
    marker: 'org.mvndaemon.mvnd.common.MavenDaemon',
  },
  sbt: { variables: { SBT_GLOBAL_SERVER_DIR: `${OWN}/sbt` } },
  Bazel: {
    // Bazel accepts `--version` only as its sole argument.
    wrapper: {
      programs: 'bazel bazelisk',
      line: `[ "$*" = --version ] || set -- --output_user_root=${KEPT}/bazel "$@"`,
    },
    marker: 'A-server.jar',
  },
  Buck: { variables: { NO_BUCKD: '1', BUCK_ISOLATION_DIR: 'meshwork' } },
  Pants: { variables: { PANTS_PANTSD: 'false' } },
  nx: { variables: WITHOUT_NX_DAEMON },
  turbo: {
    variables: { TURBO_DAEMON: 'false' },
    // From 2.8.11 on, `turbo run` has no daemon, and warns of this variable.
    before: String.raw`mw_file=$mw_root/node_modules/turbo/package.json
      if [ -f "$mw_file" ] && grep -Eq '"version": *"(2\.(8\.[1-9][0-9]|9|[1-9][0-9])|[3-9])' "$mw_file"; then unset TURBO_DAEMON; fi`,
  },
  watchman: {
    wrapper: {
      programs: 'watchman',
      line: `unset WATCHMAN_SOCK; set -- --sockname=${OWN}/watchman.sock --statefile=${OWN}/watchman.state --logfile=${OWN}/watchman.log --pidfile=${OWN}/watchman.pid "$@"`,
    },
    marker: '/watchman.state',
  },
  eslint_d: { wrapper: { programs: 'eslint_d prettierd', line: `export XDG_RUNTIME_DIR=${OWN}` } },
  Flow: { variables: { FLOW_TEMP_DIR: `${OWN}/flow` } },
  Spring: { variables: { DISABLE_SPRING: '1' } },
  dotnet: {
    variables: {
      MSBUILDDISABLENODEREUSE: '1',
      DOTNET_CLI_USE_MSBUILD_SERVER: '0',
      UseSharedCompilation: 'false',
      UseRazorBuildServer: 'false',
    },
  },
};
const TOOLS = Object.values(SERVER_TOOLS);

export const SERVER_MARKERS: readonly string[] = TOOLS.flatMap(({ marker }) => marker ?? []);
export const SERVER_VARIABLES = TOOLS.flatMap(({ variables = {} }) => Object.entries(variables));
export const APPENDED_WORDS = TOOLS.flatMap(({ appended = {} }) => Object.entries(appended));
export const LINES_BEFORE = TOOLS.flatMap(({ before }) => before ?? []);
export const SERVER_WRAPPERS = TOOLS.flatMap(({ wrapper }) => wrapper ?? []);

/** The folder beside a tree in which its servers keep what is large or worth keeping. */
export const serverFolderOf = (tree: string): string =>
  tree.replace(/[^/]*$/, (name) => `.${name}.servers`);

export interface ServerPlaces {
  readonly own: string;
  readonly kept: string;
  readonly port: string;
}

export const withPlaces = (text: string, places: ServerPlaces): string =>
  text.replaceAll(/<(own|kept|port)>/g, (_, name: keyof ServerPlaces) => places[name]);

/**
 * Removes the variables that point to the submitter's own build servers, which a command elsewhere
 * can't use.
 */
export function withoutServers(
  variables: Readonly<Record<string, string>>,
): Record<string, string> {
  const viewFolder = variables[VIEW_VARIABLE] ?? '';
  const rest = { ...variables };
  delete rest[VIEW_VARIABLE];

  // Only the table's own value stays: it turns a server off, which is right on every node.
  for (const [name, value] of SERVER_VARIABLES) if (rest[name] !== value) delete rest[name];
  if (viewFolder === '') return rest;

  // The submitter runs in a view itself, which has appended words to its variables.
  for (const [name, words] of APPENDED_WORDS) {
    const value = (rest[name] ?? '').replaceAll(words.replace(OWN, viewFolder), '').trim();
    if (value === '') delete rest[name];
    else rest[name] = value;
  }
  return rest;
}

/** These programs pass mount paths to a daemon, which runs outside of every view. */
export const CONTAINER_CLIENTS = wordsIn('docker docker-compose nerdctl podman podman-compose');
/**
 * These programs switch to other user ids, but a view that a non-root account made maps only that
 * account's id.
 */
export const USER_SWITCHERS = wordsIn('sudo doas su pkexec podman podman-compose buildah');
