/** In containers, the port of the first space's loopback exchange. Each further one of `COTAL_SPACES` uses the next. */
export const FIRST_EXCHANGE_PORT = 7480;
/** Spaces that are added later get the ports from here on. */
export const FIRST_ADDED_PORT = 7500;
export const LAST_EXCHANGE_PORT = 7579;
