/** The data version of a manager's data directory: the length of the list in `index.ts`. This file imports nothing. */
export const MANAGER_DATA_VERSION = 3;
