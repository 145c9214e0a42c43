// Puts the survey's script and its programs into one command, since the other machine has no files
// of meshwork yet.
import { fillScript, NODE_VERSION_MIN, quoted } from '../../../util/index.ts';
import FIND_NODE from '../../../platform/service/find-node.sh' with { type: 'text' };
import { atLogin } from '../../../platform/at-login.ts';
import IS_NEW_ENOUGH from './is-new-enough.program.cjs' with { type: 'text' };
import IS_PACKAGE from './is-package.program.cjs' with { type: 'text' };
import READ_BUILD from './read-build.program.cjs' with { type: 'text' };
import READ_TRUST from './read-trust.program.cjs' with { type: 'text' };
import SURVEY_SCRIPT from './survey.sh' with { type: 'text' };

/** Makes the command that prints what `readSurvey` reads. */
export function surveyCommand(): string {
  const script = fillScript(SURVEY_SCRIPT, {
    findNode: quoted(fillScript(FIND_NODE)),
    isNewEnough: quoted(IS_NEW_ENOUGH),
    isPackage: quoted(IS_PACKAGE),
    readBuild: quoted(READ_BUILD),
    readTrust: quoted(READ_TRUST),
    nodeVersionMin: String(NODE_VERSION_MIN),
  });
  return atLogin(script);
}
