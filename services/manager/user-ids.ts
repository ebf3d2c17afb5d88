/** The Linux user and group ids of a manager that gives agents their own users. The Dockerfile lists the same ids. */

export type IdRange = { readonly first: number; readonly last: number };

/** For the agents and commands that work in the workspace. */
export const WORKSPACE_UIDS: IdRange = { first: 20_000, last: 20_999 };
/** For those that work in a task's clone. Ids are reused, and these must never own a file in the workspace. */
export const TASK_UIDS: IdRange = { first: 21_000, last: 21_999 };
/** Each clone has one of these as its group, and as the user of Cotal's Git commands there. */
export const CLONE_IDS: IdRange = { first: 22_000, last: 27_999 };
export const OWN_CLONE_IDS: IdRange = { first: CLONE_IDS.first, last: 26_999 };
/** For the clones in which someone else's code runs. Under Compose, these groups reach only public addresses. */
export const UNTRUSTED_CLONE_IDS: IdRange = { first: 27_000, last: CLONE_IDS.last };
/** The workspace's group `nogroup`, and the user `nobody` of Cotal's Git commands there. */
export const WORKSPACE_ID = 65_534;

export const isInRange = ({ first, last }: IdRange, id: number): boolean => first <= id && id <= last;

export const idsOf = ({ first, last }: IdRange): number[] =>
  Array.from({ length: last - first + 1 }, (_, index) => first + index);
