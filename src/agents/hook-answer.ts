/** What a `PreToolUse` hook answers to have an agent run a call with other input, and allow it this once. */
export const allowChanged = (updatedInput: object): string =>
  JSON.stringify({ hookSpecificOutput: { hookEventName: 'PreToolUse', permissionDecision: 'allow', updatedInput } });
