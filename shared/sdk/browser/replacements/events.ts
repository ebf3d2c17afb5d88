/** Replaces `node:events`. A browser does not warn about the number of listeners. */
export const setMaxListeners = (): void => undefined;
