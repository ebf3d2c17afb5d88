/** The `text` of an erased request, whose state is `cancelled`. The console's page uses it, so this file imports nothing. */
export const ERASED = "it was erased";
