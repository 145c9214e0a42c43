// `doctor`'s advice on nodes of other platforms. It finds no fault.
import type { ApiClient } from '../../client/api-client.ts';
import { platformOf, platformsOfMesh } from '../../client/other-platforms.ts';
import type { Check } from '../../protocol/doctor.ts';
import { cliCommand } from '../../util/index.ts';
import { advice, checkOf } from './check.ts';

/** Names each node that gets no commands because of its platform. */
export async function platformChecks(api: ApiClient): Promise<Check[]> {
  const { leftOut } = await platformsOfMesh(api);
  const remedy = `to send it tests and checks, run \`${cliCommand('config set route.os any')}\``;
  return leftOut.map((node) => {
    const found = `is ${platformOf(node)}, so it gets no commands of this machine, unless a project or the command allows another platform`;
    return checkOf(node, advice('platform', found, remedy));
  });
}
