/**
 * With one of these cursors, `run-list` returns the runs that have changed since, in the order of their latest changes,
 * and always a further cursor.
 */

const PREFIX = "changed.";

export const changesCursor = (revision: number): string => `${PREFIX}${revision}`;

/** These arguments match no run, and so only get the current cursor. */
export const FROM_NOW = { cursor: changesCursor(0), createdAfter: Number.MAX_SAFE_INTEGER };

export const isChangesCursor = (cursor: string | undefined): cursor is `changed.${string}` =>
  cursor?.startsWith(PREFIX) === true;

export function revisionOf(cursor: string): number | undefined {
  const digits = cursor.slice(PREFIX.length);
  return /^\d{1,15}$/.test(digits) ? Number(digits) : undefined;
}
