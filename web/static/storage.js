// The choices that the browser remembers for this node's page.

/**
 * Calls a function with the browser's storage, if there is one.
 * @param {(storage: Storage) => void} use
 */
export function withStorage(use) {
  try {
    use(localStorage);
  } catch {
    // The browser blocks site data, so a choice lasts until the page is closed.
  }
}
