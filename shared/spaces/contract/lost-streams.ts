/** The advice for a lost stream. The launcher recognises it in a health check, because waiting would not help. */
export const LOST_STREAMS_ADVICE =
  "put the broker's data back or restore a backup; to continue without the data, " +
  "run cotal space recreate-streams --all; see docs/operate/lost-streams.md";
