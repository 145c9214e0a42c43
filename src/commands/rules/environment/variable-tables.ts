// Tables of the environment variables that are not sent to other nodes, by the reason why not.
import { fitsWildcards, RecentMap, type Variables, wordsIn } from '../../../util/index.ts';
import { variablesOfToolchains } from '../../../toolchains/tables/collect.ts';

/** A shell has about the same names for each job, so a table remembers its answers for this many. */
const NAMES_KEPT_MAX = 512;

type NameTest = (name: string) => boolean;

/** Each list has names with spaces between them. `*` stands for any text. */
function matcherOf(...lists: readonly string[]): NameTest {
  const whole = new Set(lists.flatMap(wordsIn));
  const patterns = [...whole].filter((one) => one.includes('*'));
  const known = new RecentMap<string, boolean>(NAMES_KEPT_MAX);
  return (name) =>
    whole.has(name) ||
    known.getOrCreate(name, () => patterns.some((one) => fitsWildcards(one, name)));
}

/** These describe one machine, login or terminal, so they would be wrong on another node. */
export const describesMachine = matcherOf(
  'HOME USER USERNAME LOGNAME MAIL SHELL SHLVL PWD OLDPWD _ HOSTNAME HOSTTYPE OSTYPE MACHTYPE INIT_CWD',
  'TMPDIR TMP TEMP XDG_* LESSOPEN LESSCLOSE PS1 PS2 PS3 PS4 PROMPT_COMMAND HISTFILE HISTSIZE HISTFILESIZE HISTCONTROL',
  'XONSH* SHELL_TYPE THREAD_SUBPROCS NU_VERSION LAST_EXIT_CODE CMD_DURATION_MS',
  'ZDOTDIR ZSH ZSH_* STARSHIP_* ATUIN_* P9K_* _P9K_* DIRENV_* _VOLTA_*',
  'DISPLAY WAYLAND_* XAUTHORITY ICEAUTHORITY SESSION_MANAGER DESKTOP_SESSION GDMSESSION GNOME_* KDE_* GIO_* DBUS_*',
  'CHROME_DESKTOP ORIGINAL_XDG_* SNAP SNAP_* APPDIR APPIMAGE PAM_KWALLET* SSH_* GPG_AGENT_INFO GPG_TTY GNUPGHOME',
  'SUDO_USER SUDO_UID SUDO_GID SUDO_HOME SUDO_TTY SUDO_COMMAND SUDO_PS1 KRB5CCNAME WSL_* WSLENV',
  'INVOCATION_ID JOURNAL_STREAM NOTIFY_SOCKET LISTEN_FDS LISTEN_PID LISTEN_FDNAMES MANAGERPID SYSTEMD_* MEMORY_PRESSURE_*',
  'CREDENTIALS_DIRECTORY ECS_AGENT_URI ECS_CONTAINER_METADATA_* XPC_* __CF* SECURITYSESSIONID LaunchInstanceID COMMAND_MODE',
  'TTY WINDOWID TERM_PROGRAM TERM_PROGRAM_VERSION TERM_SESSION_ID TERMINFO VTE_VERSION TMUX TMUX_* STY ZELLIJ ZELLIJ_*',
  'KITTY_* ALACRITTY_* WEZTERM_* ITERM_* KONSOLE_* GHOSTTY_* TERMINATOR_* TILIX_ID WT_SESSION WT_PROFILE_ID',
  'TERM_FEATURES WAVETERM_* CMUX_* DESKTOP_STARTUP_ID DESKTOP_AUTOSTART_ID __MISE_DIFF __MISE_SESSION',
  'VSCODE_* INSIDE_EMACS NVIM NVIM_* VIM VIMRUNTIME',
  'CLAUDECODE CLAUDE_* CODEX_* CURSOR_* GEMINI_CLI GEMINI_CLI_* OPENCODE OPENCODE_* AI_AGENT ANTHROPIC_BASE_URL',
  'MCP_TIMEOUT MCP_TOOL_TIMEOUT ANTHROPIC_CUSTOM_HEADERS ANTIGRAVITY_*',
  // The variables by which git describes this repository to its hooks.
  'GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE GIT_OBJECT_DIRECTORY GIT_ALTERNATE_OBJECT_DIRECTORIES GIT_EXEC_PATH GIT_ASKPASS',
  'GIT_COMMON_DIR GIT_QUARANTINE_PATH',
);

/**
 * Folders of version managers and package managers. Another node has its own, so no notice mentions
 * them.
 */
export const namesToolFolder = matcherOf(
  ...variablesOfToolchains('ownFolders'),
  'NVM_DIR NVM_BIN NVM_INC FNM_* VOLTA_HOME PYENV_* _PYENV_* RBENV_* ASDF_* MISE_* __MISE_* SDKMAN_* HOMEBREW_*',
  'CONDA_EXE CONDA_PYTHON_EXE _CE_CONDA MANPATH INFOPATH BROWSER',
  // A job that calls meshwork may have got these from its node. The git identity in them is sent
  // separately.
  'GIT_CONFIG_SYSTEM GIT_CONFIG_GLOBAL',
);

/**
 * If a login sets these, they say what its machine has: managers and their state, programs for the
 * user, hardware, and the way to the network and to containers. `__X` marks a profile as read.
 */
const isOfInstallation = matcherOf(
  ...variablesOfToolchains('ofMachine'),
  '__* NVM_* CONDA_* _CONDA_* _CE_* MAMBA_* NODENV_* GOENV_* JENV_* rvm_* NIX_* GUIX_*',
  'MODULE* LOADEDMODULES LMOD_* _LMFILES_ _ModuleTable* EDITOR VISUAL *PAGER MOTD_SHOWN DEBUGINFOD_URLS',
  '*_VISIBLE_DEVICES DOCKER_HOST DOCKER_CONTEXT CONTAINER_HOST BUILDKIT_HOST',
);

/**
 * Where tools, shells and desktops find their programs, caches, certificates and settings. Scripts
 * name many of these, and do without them on a node, whose tools have their own.
 */
const isToolSetting = matcherOf(
  ...variablesOfToolchains('settings'),
  'PIXI_* PYDEVD_* *DEBUGPY* JUPYTER_* WORKON_HOME HF_HOME *_BROWSERS_PATH CHROME_BIN CHROME_PATH',
  '*CCACHE_* VCPKG_* CONAN_* CUDA_* ANDROID_* PERL*',
  'SSL_CERT_* *_CA_BUNDLE *_CA_CERTS KUBECONFIG DOCKER_CONFIG AWS_CONFIG_FILE CLOUDSDK_* GIT_*',
  'ENV BASH_ENV FPATH CDPATH INPUTRC LOCPATH FZF_* GTK_* GDK_* QT_*',
);

/** These name an entry in the settings of this machine's docker or podman. */
const isEngineName = matcherOf('DOCKER_CONTEXT CONTAINER_CONNECTION BUILDX_BUILDER');
const isEngineAddress = matcherOf('DOCKER_HOST CONTAINER_HOST BUILDKIT_HOST');
/** These are right only for the engine at DOCKER_HOST. */
const isOfDockerHost = matcherOf('DOCKER_TLS_VERIFY DOCKER_CERT_PATH TESTCONTAINERS_*_OVERRIDE');
const ON_THIRD_MACHINE =
  /^(?:ssh|tcp):\/\/(?!(?:[^@/]*@)?(?:localhost\b|127\.|0\.0\.0\.0|\[::1\]))/;

const namesBuildHelper = matcherOf(...variablesOfToolchains('buildHelpers'));

/**
 * These choose compilers, their flags, their targets and their libraries, which are right for one
 * platform only.
 */
const isOfToolchain = matcherOf(
  ...variablesOfToolchains('ofPlatform'),
  'FC F77 F90 FFLAGS FCFLAGS LD_* DYLD_* SDKROOT DEVELOPER_DIR TOOLCHAINS *_DEPLOYMENT_TARGET',
  'CONDA_BUILD_SYSROOT LIBCLANG_PATH OPENSSL_DIR OPENSSL_*_DIR NIX_CC NIX_CFLAGS_*',
);
/**
 * Folders of installed programs, which other platforms have elsewhere or lack, and flags of Apple's
 * compilers.
 */
const OF_ONE_PLATFORM =
  /(?:^|[\s"'=:,;]|(?:^|\s)-[A-Za-z])\/(?:opt\/(?:homebrew|local)|usr\/local\/(?:Cellar|opt)|home\/linuxbrew|Applications|Library|System|nix\/store|snap|usr\/lib(?:64|\/\w+-linux-\w+))(?![\w.-])|(?:^|[\s"'=])-(?:arch|isysroot|framework) /;

/**
 * Names of secrets, in any case. They are sent after `meshwork secrets send NAME`, or with
 * `--env NAME`.
 */
const isSecretName = matcherOf(
  '*TOKEN *TOKENS *_TOKEN_* *SECRET* *PASSWORD* *PASSWD* *PASSPHRASE* *_PASS *_PW *_PWD *CREDENTIAL*',
  'KEY *_KEY *_KEYS *APIKEY *API_KEY* *ACCESS_KEY* *PRIVATE_KEY* *_SK *_PAT *_AUTH *_COOKIE',
  // `*PASS` would also fit COMPASS and BYPASS.
  '*SSHPASS *PGPASS *DBPASS *SQLPASS *FTPPASS *SMTPPASS *STOREPASS *KEYPASS *API_HASH',
);

/**
 * Bundlers put these into what they build, so a dependency may use one that no source names.
 * https://github.com/vitejs/vite/blob/main/docs/guide/env-and-mode.md
 * https://nextjs.org/docs/13/pages/api-reference/next-config-js/env
 */
const FOR_BUNDLES = 'VITE_* NEXT_PUBLIC_*';

/** Coding agents and the providers of their models. */
const OF_AGENTS =
  wordsIn(`*ANTHROPIC* *OPENAI* *CLAUDE* *CODEX* *GEMINI* *COPILOT* CURSOR_* OPENCODE_* GOOGLE_API_KEY GOOGLE_GENERATIVE_AI_*
  AWS_BEARER_TOKEN_BEDROCK OPENROUTER_* XAI_* GROQ_* MISTRAL_* DEEPSEEK_* OLLAMA_* GOOGLE_VERTEX_*`);

/**
 * Machine-specific variables that a user may set for one command. A value inside the project
 * suggests that.
 */
export const mayBeUserSet = matcherOf(
  '*_ASKPASS GNUPGHOME XDG_*_HOME TMPDIR TMP TEMP ZDOTDIR KRB5CCNAME',
);
export const isForBundles = matcherOf(FOR_BUNDLES);
/** Whether a bundler takes this variable from a `.env` file into what it builds. */
export const isReadByBundlers = matcherOf(
  FOR_BUNDLES,
  'REACT_APP_* VUE_APP_* NUXT_PUBLIC_* EXPO_PUBLIC_* GATSBY_* STORYBOOK_*',
);

/**
 * Rust targets for WebAssembly and bare metal. If one were not sent, the node would silently build
 * for itself.
 */
const NO_PLATFORM = /^(?:wasm\d+[\w-]*|[\w.-]+-none(?:-\w+)?)$/;

export const fitsOnePlatform = (name: string, value: string): boolean =>
  (isOfToolchain(name) && !NO_PLATFORM.test(value)) || OF_ONE_PLATFORM.test(value);

/** Whether a variable that a login sets describes its machine. npm's are settings of the user. */
export const describesLoginMachine = (name: string): boolean =>
  isOfInstallation(name) || (namesToolFolder(name) && !name.startsWith('npm_config_'));

export const listsGpus: NameTest = (name) => name.endsWith('_VISIBLE_DEVICES');

/** An index or an id of a GPU means another one on a node, or none. '' and -1 hide those of any. */
export const choosesGpu = (name: string, value: string): boolean =>
  listsGpus(name) && /^(?:\d|GPU-|MIG-)/.test(value);

export const choosesEngine = (name: string): boolean => isEngineName(name) || isEngineAddress(name);

/** Whether a variable leads to a container engine in a way that only this machine knows. */
export function isOfEngineHere(name: string, variables: Variables): boolean {
  if (isOfDockerHost(name)) return isOfEngineHere('DOCKER_HOST', variables);
  return isEngineAddress(name) ? !ON_THIRD_MACHINE.test(variables[name] ?? '') : isEngineName(name);
}

/** A login is written for its own machine, so less of it fits another platform. */
export const loginFitsOnePlatform = (name: string, value: string): boolean =>
  fitsOnePlatform(name, value) || namesBuildHelper(name);

/** Whether a variable is known to belong to a tool, and not to the project that names it. */
export const isOfTool = (name: string): boolean =>
  [isToolSetting, namesToolFolder, isOfInstallation, isOfToolchain, namesBuildHelper].some((fits) =>
    fits(name),
  );

export const isNamedLikeSecret: NameTest = (name) => isSecretName(name.toUpperCase());
/** An empty value, a digit or a word such as `true` is a switch, not a secret. */
const SWITCH = /^(?:\d?|true|false|yes|no|on|off)$/i;

/** The agent or provider to which a variable belongs, such as `openai` for OPENAI_BASE_URL. */
export function providerOf(name: string): string | null {
  const pattern = OF_AGENTS.find((one) => fitsWildcards(one, name.toUpperCase()));
  const words = pattern?.toLowerCase().match(/[a-z]+/g);
  return words?.at(-1) ?? null;
}

/**
 * Whether an agent may log in with this variable. Notices omit these, or the agent might obey one
 * and send its key.
 */
export function isAgentCredential(name: string, env: Variables): boolean {
  if (isForBundles(name)) return false;
  if (providerOf(name) !== null && (isNamedLikeSecret(name) || describesMachine(name))) return true;

  // The keys of a cloud count only if the environment shows that an agent logs in there.
  if (name.startsWith('AWS_')) return isNamedLikeSecret(name) && 'CLAUDE_CODE_USE_BEDROCK' in env;
  const usesGoogle = 'CLAUDE_CODE_USE_VERTEX' in env || 'GEMINI_CLI' in env;
  return name === 'GOOGLE_APPLICATION_CREDENTIALS' && usesGoogle;
}

/** How the tokens of Stripe, GitHub, GitLab, Slack, npm, PyPI and AI services begin. */
const TOKEN_PREFIXES = String.raw`[sr]k_(?:live|test)_|gh[pousr]_|github_pat_|glpat-|xox[abprs]-|sk-(?:ant|proj)-|pypi-Ag`;
const TOKEN = new RegExp(String.raw`\b(?:(?:${TOKEN_PREFIXES})[\w-]{8}|(?:npm|hf)_[A-Za-z\d]{30})`);

export const hasKnownToken = (value: string): boolean => TOKEN.test(value);

export const looksSecret = (name: string, value: string): boolean =>
  (isNamedLikeSecret(name.replaceAll(/\W/g, '_')) && !SWITCH.test(value)) || hasKnownToken(value);
