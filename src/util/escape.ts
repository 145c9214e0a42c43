/** Makes control characters and bidirectional overrides visible, except `keep`. For text that others wrote. */
export function escapeControls(text: string, keep = ''): string {
  let escaped = '';
  let from = 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (!mustBeEscaped(code) || keep.includes(text.charAt(at))) continue;
    escaped += `${text.slice(from, at)}\\u${code.toString(16).padStart(4, '0')}`;
    from = at + 1;
  }
  return from === 0 ? text : escaped + text.slice(from);
}

function mustBeEscaped(code: number): boolean {
  if (code < 0x20) return true;
  if (code < 0x7f) return false;
  if (code <= 0x9f) return true;
  // Line and paragraph separators, and characters that change the direction of text (CVE-2021-42574 "Trojan Source").
  return (
    (code >= 0x2028 && code <= 0x202e) ||
    (code >= 0x2066 && code <= 0x2069) ||
    code === 0x200e ||
    code === 0x200f ||
    code === 0x061c
  );
}
