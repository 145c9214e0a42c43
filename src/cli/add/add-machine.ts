import {
  countOf,
  isNodeName,
  MeshError,
  MIB,
  MINUTE_MS,
  nothingChanged,
} from '../../util/index.ts';
import { parseSshDestination, type SshDestination } from '../../platform/ssh.ts';
import { SshSession } from './ssh-session.ts';
import { NAME_RULE } from '../mesh/up-flags.ts';
import { type MachineSurvey, surveyMachine } from './survey/machine-survey.ts';
import { undoAfter, UndoSteps } from './undo-steps.ts';
import type { Addition, AddOptions, AddResult, StepsResult } from './shared-steps.ts';
import { addNewMember } from './new-member.ts';
import { offerService } from './offer-service.ts';
import { updateMember } from './update-member.ts';

const TOKEN_MS = 10 * MINUTE_MS;

type Caller = Pick<Addition, 'api' | 'cliPath' | 'sshKey' | 'say' | 'ask' | 'stop'>;

/**
 * Makes a machine that ssh reaches a node of this mesh, or updates a member. If a step fails, all
 * are undone.
 */
export async function addMachine(
  target: string,
  options: AddOptions,
  caller: Caller,
): Promise<AddResult> {
  const { api, stop } = caller;
  const to = checkedDestination(target, options);
  const { host } = to;

  const before = await api.call('status', {});
  // Only an admin can get a token, so ask for it before anything is changed on the other machine.
  const { token } = await api.call('invite', { ttl_ms: TOKEN_MS, admin: false });

  const undo = new UndoSteps();
  const ssh = await SshSession.open(to, options.sshOption ?? [], stop).catch(
    async (error: unknown) => {
      throw await undoAfter(error, { host, stop, undo });
    },
  );
  const tell = (text: string): void => caller.say(`${host}: ${text}`);
  const say = (text: string): void => {
    stop.throwIfAborted();
    tell(text);
  };
  const addition: Addition = { ...caller, ssh, target, to, host, options, before, say, undo };

  try {
    const { remote, ...added } = await addOrUpdate(token, addition).catch(
      async (error: unknown) => {
        await prepareUndo(addition, caller.say);
        throw await undoAfter(error, addition);
      },
    );

    // From here on nothing is undone, so the earlier version is not needed any more.
    ssh.ignoreAbort();
    if (added.change !== 'none') await remote.forgetOld();
    const ask: Addition['ask'] = async (question) => !stop.aborted && caller.ask(question);
    return await offerService(remote, added, { ...addition, say: tell, ask });
  } finally {
    ssh.close();
  }
}

/** @throws MeshError `bad_argument` if the target or the name is malformed */
function checkedDestination(target: string, { name }: AddOptions): SshDestination {
  const to = parseSshDestination(target);
  if (!to.ok) throw nothingChanged('bad_argument', to.error);
  if (name !== undefined && !isNodeName(name))
    throw nothingChanged('bad_argument', `--name ${name}: give ${NAME_RULE}`);
  return to.value;
}

async function addOrUpdate(token: string, addition: Addition): Promise<StepsResult> {
  const survey = await checkedSurvey(addition);
  const isMember = survey.meshId === addition.before.mesh_id;
  return isMember ? updateMember(survey, addition) : addNewMember(survey, token, addition);
}

/** @throws MeshError if the machine can't be a node, or is in another mesh that has other nodes */
async function checkedSurvey({ ssh, host, before, say }: Addition): Promise<MachineSurvey> {
  const survey = await surveyMachine(ssh, host);
  if (survey.members > 1 && survey.meshId !== before.mesh_id) {
    const text = `${host} is in another mesh, with ${countOf(survey.members - 1, 'other node')}; nothing was changed there. Run \`meshwork leave\` there first`;
    throw new MeshError('already_in_mesh', text);
  }

  const { platform, arch, nodeVersion, freeBytes } = survey;
  say(`${platform} ${arch}, Node.js ${nodeVersion}, ${Math.floor(freeBytes / MIB)} MiB free`);
  return survey;
}

/**
 * Lets scripts run again after Ctrl-C, and waits for the one that may still be at work there.
 * @param say the caller's own, since that of the addition throws after Ctrl-C
 */
async function prepareUndo({ ssh, undo, stop, host }: Addition, say: Caller['say']): Promise<void> {
  ssh.ignoreAbort();
  if (undo.isEmpty) return;

  if (stop.aborted) say(`${host}: undoing what was done there; a second signal ends this at once`);
  await ssh.waitForScript();
}
