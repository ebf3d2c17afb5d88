/** Tells the user when a note reaches no agent, because their answer needs no more work. */

export function logUnsentNote(note: string | null): void {
  if (note) log("Your note is stored with your answer, but no agent gets it, because that answer asks for no changes.");
}
