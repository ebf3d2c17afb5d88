/** The port on which the first of three machines offers the others their keys. */
export const KEY_COPY_PORT = 7422;
