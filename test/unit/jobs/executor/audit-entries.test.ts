import { expect, it } from 'vitest';
import { auditedCommand } from '../../../../src/jobs/executor/audit-entries.ts';

it("the audit log has the items of a group, and not the origin's description of them", () => {
  const commands = ['make', 'make install'].map((line) => ({ kind: 'line', line }) as const);
  const job = {
    command: { kind: 'line', line: 'true' } as const,
    group: { commands, halts: false },
  };
  expect(auditedCommand(job)).toEqual({ command: 'make\nmake install' });
});
