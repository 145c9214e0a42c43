/**
 * Control characters, separators of lines and paragraphs, and what changes the direction of text
 * (CVE-2021-42574).
 */
const CONTROLS = /[\p{Cc}\u2028\u2029\p{Bidi_Control}]/gu;

/**
 * Escapes control and bidirectional characters, except those in `keep`, so untrusted text can't
 * steer a terminal.
 */
export function escapeControls(text: string, keep = ''): string {
  return text.replaceAll(CONTROLS, (control) =>
    keep.includes(control) ? control : `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
