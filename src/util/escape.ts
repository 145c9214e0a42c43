/** Control characters, separators of lines and paragraphs, and what changes the direction of text (CVE-2021-42574). */
const CONTROLS = /[\p{Cc}\u2028\u2029\p{Bidi_Control}]/gu;

/** Makes control characters and bidirectional overrides visible, except `keep`. For text that others wrote. */
export function escapeControls(text: string, keep = ''): string {
  return text.replaceAll(CONTROLS, (control) =>
    keep.includes(control) ? control : `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
