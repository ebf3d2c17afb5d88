/** The limits of a turn's files. The console's page imports them, so this file imports nothing. */
export const MAX_UPLOAD_BYTES = 10 * 2 ** 20;
export const MAX_FILES_PER_TURN = 5;
