// Keeps a job from the members that joined after the user allowed sending its secrets, and says so.
// Rounds and the choice of variables withhold those secrets themselves, whatever placement does.
import { join, relative } from 'node:path';
import { cliCommand, escapeControls, namesOf, type NodeId, textOfBytes } from '../../util/index.ts';
import type { WorkspaceTerms } from '../../commands/rules/placement-request.ts';
import { ASK_YOUR_USER } from '../../commands/rules/secrets/secret-files.ts';
import { secretsCommand } from '../../commands/rules/secrets/undecided-secrets.ts';
import {
  type UndecidedVariable,
  undecidedInShell,
  wordFor,
} from '../../commands/rules/environment/undecided-variables.ts';
import type { ThisNode } from '../../mesh/index.ts';
import type { JobProject } from './job-project.ts';
import { rootsOf } from './joined-folders.ts';
import { type Recipients, type SecretDecisions, variableOf } from './secret-decisions.ts';
import type { Submission } from './unscanned-project.ts';

const NAMES_SHOWN_MAX = 8;

type MeshView = Pick<ThisNode, 'mesh' | 'self' | 'nameIfKnown'>;

/** A `send`, by the name that `meshwork secrets` takes. */
interface SentSecret {
  readonly name: string;
  readonly recipients: ReadonlySet<NodeId>;
  /** The standing answers that decide about it for any other node. */
  readonly answers?: UndecidedVariable['answers'] | undefined;
}

/** Refuses the nodes that may not get a secret which would go with the job. */
export function withoutLaterMembers(
  terms: WorkspaceTerms,
  scanned: JobProject,
  submission: Submission,
  options: MeshView & { readonly secrets: SecretDecisions },
): WorkspaceTerms {
  const { spec, classified, isPlacedByUser } = submission;
  if (spec.target.kind === 'node' && classified.mayGoWithoutSecrets === true) return terms;

  const sent = secretsOfJob(scanned, submission, options.secrets);
  const refusedBy = (node: NodeId) => {
    const isDecided = ({ recipients, answers = [] }: SentSecret): boolean =>
      recipients.has(node) || answers.some((answer) => answer === options.secrets.answerFor(node));
    const names = sent.filter((one) => !isDecided(one)).map(({ name }) => name);
    if (names.length === 0) return terms.refusedBy?.(node) ?? null;
    // A route is told again and again, and the user may well want to leave it as it is.
    const advice = isPlacedByUser
      ? `. ${remedyText(names)}. ${ASK_YOUR_USER}`
      : ` (see \`${cliCommand('secrets')}\`)`;
    return { code: 'secrets', text: causeText('it', names) + advice } as const;
  };

  const { members, names } = heldBack(sent, options);
  if (names.length === 0) return { ...terms, refusedBy };
  const [root = spec.cwd] = rootsOf(scanned.project);
  // A `skip` would take the secrets from the earlier members, too, so it is not offered.
  const question = { root, cause: causeText(namesOf(members), names), send: names, skip: [] };
  return { ...terms, refusedBy, question };
}

/** For `meshwork secrets`: says which members don't get what the project sends. */
export function laterMembersNotices(sends: Recipients, view: MeshView): string[] {
  const sent = [...sends].map(([key, recipients]) => ({ name: nameOf(key), recipients }));
  const { members, names } = heldBack(sent, view);
  if (names.length === 0) return [];
  return [`${causeText(namesOf(members), names)}. ${remedyText(names)}`];
}

/**
 * For each secret file that a job takes to this node, the members that may have it. One that is only
 * sent by `--include` has none.
 */
export function recipientsOfSentFiles(
  { project, survey, sync }: JobProject,
  node: NodeId,
  secrets: Pick<SecretDecisions, 'recipientsAt'>,
): ReadonlySet<NodeId>[] {
  if (survey.sentSecrets.length === 0) return [];
  const roots = rootsOf(project);
  const [ownRoot = project.root] = roots;
  const sends = roots.flatMap((root) =>
    [...secrets.recipientsAt(root)].map(([key, recipients]) => ({ root, key, recipients })),
  );

  return survey.sentSecrets.flatMap((path) => {
    const file = join(project.root, textOfBytes(path));
    const ofDecisions = sends
      .filter(({ root, key }) => isAbout(root, key, file))
      .map(({ recipients }) => recipients);
    if (ofDecisions.length === 0) return new Set<NodeId>();

    const isIncluded = sync.include.includes(relative(ownRoot, file));
    return isIncluded || ofDecisions.every((recipients) => recipients.has(node)) ? ofDecisions : [];
  });
}

function isAbout(root: string, key: string, file: string): boolean {
  const path = join(root, textOfBytes(key));
  return key.endsWith('/') ? file.startsWith(path) : file === path;
}

/** The decisions by which a file of the scan or a variable of the submitter would be sent. */
function secretsOfJob(
  { project, survey, sync }: JobProject,
  { spec, classified: { env = {} } }: Submission,
  secrets: SecretDecisions,
): SentSecret[] {
  const roots = rootsOf(project);
  const [ownRoot = project.root] = roots;
  const files = survey.sentSecrets
    .map((path) => join(project.root, textOfBytes(path)))
    .filter((file) => !sync.include.includes(relative(ownRoot, file)));

  return roots.flatMap((root) =>
    [...secrets.recipientsAt(root)].flatMap(([key, recipients]) => {
      const variable = variableOf(key);
      if (variable !== null) {
        const isSent = root === ownRoot && variable in env && !(variable in spec.env);
        if (!isSent) return [];
        const answers = undecidedInShell(env).find(({ name }) => name === variable)?.answers;
        return { name: nameOf(key), recipients, answers };
      }
      const path = join(root, textOfBytes(key));
      const isSent = files.some((file) => isAbout(root, key, file));
      return isSent ? { name: relative(ownRoot, path) || '.', recipients } : [];
    }),
  );
}

function nameOf(key: string): string {
  const variable = variableOf(key);
  return variable === null ? textOfBytes(key) : wordFor(variable);
}

/** The names of the members that run jobs and may not get all of these secrets, and of those secrets. */
function heldBack(sent: readonly SentSecret[], { mesh, self, nameIfKnown }: MeshView) {
  const later = [...mesh().trust.members.values()].filter(
    ({ node, roles }) =>
      node !== self() &&
      sent.some(({ recipients }) => !recipients.has(node)) &&
      roles.includes('run'),
  );
  const held = sent.filter(({ recipients }) => later.some(({ node }) => !recipients.has(node)));
  return {
    members: later.map(({ node, name }) => nameIfKnown(node) || (name ?? node)),
    names: held.map(({ name }) => name),
  };
}

const causeText = (who: string, names: readonly string[]): string =>
  `${who} joined after you allowed sending ${escapeControls(namesOf(names))}`;

const remedyText = (names: readonly string[]): string =>
  `\`${secretsCommand('send', names.slice(0, NAMES_SHOWN_MAX))}\` allows that for all present members`;
