/** In containers, the port of the first space's loopback exchange. Each further space uses the next port. */
export const FIRST_EXCHANGE_PORT = 7480;
