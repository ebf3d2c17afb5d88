/** Finds where a JSON object ends in other text. */

/** Returns the position after the brace that closes the one at `start`, or the length if none does. */
export function objectEnd(text: string, start: number): number {
  let depth = 0;
  let inString = false;
  for (let index = start; index < text.length; index += 1) {
    const character = text[index];
    if (character === "\\") index += 1;
    else if (character === '"') inString = !inString;
    else if (!inString && character === "{") depth += 1;
    else if (!inString && character === "}" && (depth -= 1) === 0) return index + 1;
  }
  return text.length;
}
