// Finds how the tests of a Rails application reach Postgres. Its `config/database.yml` mostly names
// neither host nor port, so a search for addresses finds nothing in it.
import { join, resolve } from 'node:path';
import { holdsPath, type Variables, wordSet } from '../util/index.ts';
import type { ClassLists } from './rules/classes/class-lists.ts';
import { settingIn, settingLinesOf } from './rules/environment/local-ports.ts';
import { hasPostgresHost } from './rules/environment/local-sockets.ts';
import { tableOf, yamlOf } from './tasks/task-call.ts';
import { mayRunLanguage } from './tools/program-use.ts';
import type { ToolCall } from './tools/tool-calls.ts';

export const POSTGRES_PORT = 5432;

/** An engine keeps the application for its tests in `test/dummy`. */
const DATABASE_FILE = /(?:^|\/)(?:(?:test|spec)\/dummy\/)?config\/database\.yml$/;
/** The later files win. */
const DOTENV_FILES = ['.env', '.env.test', '.env.test.local'];
const POSTGRES_ADAPTER = /^postg(?:resql|is)$/;
const OTHER_ADDRESSES = ['url', 'service', 'hostaddr'];

const RUBY_PROGRAMS = wordSet('ruby bundle rails rake rspec minitest cucumber');

const ERB_TAG = /<%(=?)((?:(?!<%)[^]){0,2048}?)%>/g;
/** Stands for an expression while the file is parsed, since Ruby is no valid YAML. */
const ERB_MARK = /erb_at_(\d+)/g;
/** As in `ENV["A"]`, `ENV["A"] || "b"`, `ENV.fetch("A", "b")` and `ENV.fetch("A") { "b" }`. */
const ERB_VARIABLE =
  /^ENV(?:\[|\.fetch\()["'](\w+)["'][\]) ,|{]*(?:nil|(\d+)|["']([^"']*)["'])?[ )}]*$/;
const UNKNOWN_VALUE = '?';

export interface SettingsText {
  /** The file's path from the project's root. */
  readonly name: string;
  readonly text: string;
}

/** A database of Postgres that the environment `test` uses. */
export interface RailsDatabase {
  readonly file: string;
  /** The absolute path of the application. */
  readonly folder: string;
  /** The host and the port are empty if none is given, and may hold an ERB_MARK. */
  readonly host: string;
  readonly port: string;
  /** The Ruby code behind each ERB_MARK, by its number. */
  readonly expressions: readonly string[];
  /** What the application's dotenv files set for its tests. */
  readonly dotenv: Variables;
}

/** @param files all settings files of the project, among which `file` is */
export async function railsDatabasesIn(
  file: SettingsText,
  files: readonly SettingsText[],
  root: string,
): Promise<RailsDatabase[]> {
  if (!DATABASE_FILE.test(file.name)) return [];
  const application = file.name.replace(DATABASE_FILE, '');
  const dotenv = dotenvOf(application, files);

  const expressions: string[] = [];
  const yaml = file.text.replaceAll(ERB_TAG, (_, prints: string, code: string) =>
    prints === '' ? '' : `erb_at_${expressions.push(code.trim()) - 1}`,
  );
  const test = tableOf(tableOf(await yamlOf(yaml))['test']);
  const databases = 'adapter' in test ? [test] : Object.values(test).map(tableOf);

  return databases
    .filter((database) => POSTGRES_ADAPTER.test(scalarText(database['adapter'])))
    .filter((database) => !OTHER_ADDRESSES.some((key) => key in database))
    .map(({ host, port }) => ({
      file: file.name,
      folder: join(root, application),
      host: scalarText(host),
      port: scalarText(port),
      expressions,
      dotenv,
    }));
}

const scalarText = (value: unknown): string =>
  typeof value === 'string' || typeof value === 'number' ? String(value) : '';

function dotenvOf(application: string, files: readonly SettingsText[]): Variables {
  const texts = DOTENV_FILES.map(
    (dotenv) => files.find(({ name }) => name === join(application, dotenv))?.text ?? '',
  );
  return Object.fromEntries(texts.flatMap(settingLinesOf).map(settingIn));
}

const onlyBuildsAssets = ({ operands }: ToolCall): boolean =>
  operands.length > 0 && operands.every((task) => task.startsWith('assets:'));

export const mayLoadRails = (call: ToolCall, lists: ClassLists): boolean =>
  mayRunLanguage(call, RUBY_PROGRAMS, lists) && !onlyBuildsAssets(call);

export const usesApplication = (
  { folder, invocation }: ToolCall,
  database: RailsDatabase,
): boolean =>
  [folder, ...invocation.argv.map(({ text }) => resolve(folder, text))].some((path) =>
    holdsPath(database.folder, path),
  );

/**
 * The host at which the tests look for Postgres's usual port; empty for its socket. Null if they use
 * another port, or if a variable gives the address.
 */
export function hostOfTests(database: RailsDatabase, ofCommand: Variables): string | null {
  const variables = { ...database.dotenv, ...ofCommand };
  if (variables['DATABASE_URL'] || hasPostgresHost(variables)) return null;

  const filled = (text: string): string =>
    text.replaceAll(ERB_MARK, (_, at: string) =>
      valueOf(database.expressions[Number(at)] ?? '', variables),
    );
  const port = filled(database.port) || variables['PGPORT'] || POSTGRES_PORT;
  return Number(port) === POSTGRES_PORT ? filled(database.host) : null;
}

function valueOf(expression: string, variables: Variables): string {
  const [, name, number, text] = ERB_VARIABLE.exec(expression) ?? [];
  return name === undefined ? UNKNOWN_VALUE : (variables[name] ?? number ?? text ?? '');
}
