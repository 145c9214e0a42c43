// Keeps the keyboard's focus in use while parts of the page come and go.

const isUsable = (element: HTMLElement): boolean =>
  element.isConnected && !element.matches(':disabled');

/**
 * A browser drops the focus of an element that is removed or disabled. From this call on, the
 * nearest remaining element around it that has a `tabindex` takes the focus instead.
 */
export function keepFocusInUse(): void {
  // A removed element no longer knows what was around it, so that is noted beforehand.
  let path: HTMLElement[] = [];
  document.addEventListener('focusin', (event) => {
    path = event.composedPath().filter((target) => target instanceof HTMLElement);
  });

  const passFocusOn = (): void => {
    const [focused, ...around] = path;
    if (focused === undefined || isUsable(focused)) return;
    path = [];
    const heir = around.find((element) => element.hasAttribute('tabindex') && isUsable(element));
    heir?.focus({ preventScroll: true });
  };
  const changes = { subtree: true, childList: true, attributeFilter: ['disabled'] };
  new MutationObserver(passFocusOn).observe(document.body, changes);
}
