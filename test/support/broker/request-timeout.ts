/** Options for `nc.request()`. Its default timeout of one second is too short for a busy machine. */
export const LONG_TIMEOUT = { timeout: 20_000 };
