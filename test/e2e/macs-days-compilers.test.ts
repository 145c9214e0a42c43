import { CHECKS, CHECKS_AND_BUILD, describeDays } from '../fixtures/days/describe-days.ts';
import { CARGO, CMAKE, GO, GRADLE } from '../fixtures/days/projects.ts';

describeDays([
  { tool: 'Cargo', project: CARGO, leaving: CHECKS },
  { tool: 'Go', project: GO, leaving: CHECKS },
  {
    tool: 'CMake',
    project: CMAKE,
    // Once the desk has a program, `make test` would leave that outdated.
    leaving: {
      'first suite': 'laptop',
      'red suite': 'laptop',
      'suite after the fix': 'laptop',
      linter: 'laptop',
      'suite after the upgrade': 'twice',
    },
    // These stay, since they make or need the desk's own build.
    async playOwnSteps(day) {
      await day.run('use of what the suite has built', CMAKE.lines.use);
      await day.edit(CMAKE.source, 'a + b', 'a * b');
      await day.run('build and ctest', 'cmake --build --preset dev && ctest --preset dev');
      await day.run('ctest alone', 'ctest --preset dev');
      await day.edit(CMAKE.source, 'a * b', 'a + b');
    },
  },
  { tool: 'Gradle', project: GRADLE, leaving: CHECKS_AND_BUILD },
]);
