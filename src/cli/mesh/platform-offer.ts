// After `add` and `join`: offers to let tests and checks go to a node of another platform.
import { saveAnyOs } from '../../client/daemon-control.ts';
import { platformOf, platformsOfMesh, takesJobs } from '../../client/other-platforms.ts';
import type { NodeReport } from '../../client/types.ts';
import { cliCommand, escapeControls, messageOf, namesOf } from '../../util/index.ts';
import { type CliContext, withApi } from '../command-context.ts';
import { printError, printLine } from '../output/print.ts';
import { canAsk, saysYes } from '../output/questions.ts';

const SETTING = '[route] os = "any"';
export const EFFECT_OF_ANY_OS =
  'lets tests and checks go to any node, but a pass on another system, or with other versions of tools, does not prove a pass here';

const say = (text: string): void => void printLine(escapeControls(text));
const listed = (nodes: readonly NodeReport[]): string =>
  namesOf(nodes.map((node) => `${node.name} (${platformOf(node)})`));

/**
 * Does nothing unless a person sits at the terminal. The node is a member by now, so a failure is
 * only reported.
 * @param added the id of the new node; null if it is this one
 */
export async function offerOtherPlatforms(
  context: CliContext,
  added: string | null,
): Promise<void> {
  if (!canAsk(context.json)) return;
  await offer(context, added).catch((error: unknown) => printError(messageOf(error)));
}

async function offer({ connect, home }: CliContext, added: string | null): Promise<void> {
  const { nodes, ownId, unlike, leftOut } = await withApi(connect, platformsOfMesh);
  const newId = added ?? ownId;

  // The setting counts on the machine that sends a command, and no node can change another's.
  const newNode = nodes.find((node) => node.id === newId && takesJobs(node));
  const senders = unlike(newId).filter(({ id }) => id !== ownId);
  const isFirstOfPlatform = unlike(newId).length === nodes.length - 1;
  if (newNode !== undefined && isFirstOfPlatform && senders.length > 0) {
    const step = `write ${SETTING} into config.toml there; \`meshwork doctor\` there says how`;
    say(`To let ${listed(senders)} send tests and checks to ${newNode.name}, ${step}.`);
  }

  const offered = leftOut.filter(({ id }) => added === null || id === added);
  if (offered.length === 0) return;
  say(
    `This machine's commands keep to its own platform, so none goes to ${listed(offered)}. ` +
      `${SETTING} ${EFFECT_OF_ANY_OS}.`,
  );
  if (!(await saysYes('Set it for the commands that are given on this machine?')))
    return say(
      `Nothing was set. \`${cliCommand('config set route.os any')}\` sets it later, and so can a project's .meshwork.toml.`,
    );

  await saveAnyOs(home.config);
  say(`It is set in ${home.config}, and holds from now on. A project's own setting wins.`);
}
