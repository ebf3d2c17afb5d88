/**
 * Yields the pages of a listing, until one has no cursor. `read` receives the previous page's cursor, or `{}` at first.
 * With `stuckError`, a cursor that does not advance is an error instead of an endless listing.
 */
export async function* eachPage<Page extends { readonly cursor?: number | undefined }>(
  read: (at: { readonly cursor?: number }) => Promise<Page>,
  stuckError?: () => Error,
): AsyncGenerator<Page, void, undefined> {
  let at: { readonly cursor?: number } = {};
  for (;;) {
    const page = await read(at);
    yield page;
    const { cursor } = page;
    if (cursor === undefined) return;
    if (stuckError !== undefined && cursor <= (at.cursor ?? -Infinity)) throw stuckError();
    at = { cursor };
  }
}
