/** Chooses consumers to move, because a broker that has returned gets none by itself. */

/** A move needs a Raft group for a moment, so few are made at once. */
const MAX_MOVES = 64;
/** New consumers are placed at random, so the brokers' shares always differ a little. */
const TOLERANCE = { ratio: 1.2, count: 8 };

/** `brokerByKey` has the broker of each consumer of one stream. Returns keys from the broker that has the most. */
export function chooseMoves(brokerByKey: ReadonlyMap<string, string>, brokers: readonly string[]): string[] {
  const keysOn = (broker: string): string[] => [...brokerByKey.keys()].filter((key) => brokerByKey.get(key) === broker);
  const [fullest = []] = brokers.map(keysOn).toSorted((a, b) => b.length - a.length);
  const fairShare = Math.ceil(brokerByKey.size / brokers.length);
  if (fullest.length <= fairShare * TOLERANCE.ratio + TOLERANCE.count) return [];
  return fullest.slice(0, Math.min(MAX_MOVES, fullest.length - fairShare));
}
