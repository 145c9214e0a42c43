/** The answer by which a `PreToolUse` hook makes an agent run a call with changed input, and allows it once. */
export const allowChanged = (updatedInput: object): string =>
  JSON.stringify({ hookSpecificOutput: { hookEventName: 'PreToolUse', permissionDecision: 'allow', updatedInput } });
