/**
 * Options for an HTTP agent that reuses its connections. Without a `timeout`, an agent keeps an idle connection until the
 * server closes it, after five seconds, and a request that is sent at that moment fails with "socket hang up".
 */
export const KEEP_ALIVE = { keepAlive: true, timeout: 2000 } as const;
