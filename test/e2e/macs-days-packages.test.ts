import { CHECKS, CHECKS_AND_BUILD, describeDays } from '../fixtures/days/describe-days.ts';
import { NPM, PIP, PNPM, UV } from '../fixtures/days/projects.ts';

describeDays([
  { tool: 'uv', project: UV, leaving: CHECKS_AND_BUILD },
  { tool: 'pip', project: PIP, leaving: CHECKS },
  { tool: 'npm and vite', project: NPM, leaving: CHECKS_AND_BUILD },
  {
    tool: 'a pnpm workspace',
    project: PNPM,
    leaving: { ...CHECKS_AND_BUILD, 'suite with both Macs busy': 'builder' },
    // The builder installs afresh, while `.pnpm` at the desk still holds the old version.
    async playOwnSteps(day, machines) {
      await machines.overload('desk', 'laptop');
      await day.run('suite with both Macs busy', PNPM.lines.suite, ['--os', 'any']);
      await machines.overload('desk');
    },
  },
]);
