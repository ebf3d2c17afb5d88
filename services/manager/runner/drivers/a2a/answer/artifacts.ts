/** Builds a task's artifacts from their updates, and notices updates that do not fit together. */
import type { Artifact, Part } from "@a2a-js/sdk";
import type { Dialect } from "../frameworks/index.ts";
import { LimitExceeded } from "../http.ts";
import { textIn } from "../wire/parts.ts";
import type { Draft } from "./draft.ts";

export type BuiltArtifact = {
  readonly id: string;
  /** Without thoughts and tool traffic. */
  parts: Part[];
  /** The text of each update that the parts were made from. */
  pieces: string[];
  hasToolTraffic: boolean;
  /** Whether its last chunk has arrived. */
  isFinished: boolean;
  /** Set if its first update was to be appended. Some servers mark every update so. */
  lacksStart: boolean;
};

const MAX_ARTIFACTS = 256;
/** A space or a closing punctuation mark. */
const CONTINUATION = /^(?: +\S|[.,;:!?](?:\s|$))/;
const LOWER_CASE_START = /^\p{Ll}/u;
const OPEN_SENTENCE = /[^\s.!?:] $/;

export const startsInsideSentence = (text: string): boolean => CONTINUATION.test(text) || LOWER_CASE_START.test(text);

const continues = (previous: string, text: string): boolean =>
  previous !== "" &&
  !text.startsWith(previous) &&
  !previous.startsWith(text) &&
  (CONTINUATION.test(text) || (OPEN_SENTENCE.test(previous) && LOWER_CASE_START.test(text)));

export class Artifacts {
  readonly #dialect: Dialect;
  readonly #draft: Draft;
  readonly #byId = new Map<string, BuiltArtifact>();
  #usesAppend = false;
  /** Those that the sender must not see. */
  readonly private: Artifact[] = [];

  constructor(dialect: Dialect, draft: Draft) {
    this.#dialect = dialect;
    this.#draft = draft;
  }

  get isEmpty(): boolean {
    return [...this.#byId.values()].every(({ parts }) => parts.length === 0);
  }

  /** Leaves out what a model writes with a tool call, such as "Let me check", once a later artifact has text. */
  get current(): BuiltArtifact[] {
    const all = [...this.#byId.values()];
    const lastWithText = all.findLastIndex(({ parts }) => textIn(parts) !== "");
    return all.map((artifact, index) =>
      index < lastWithText && artifact.hasToolTraffic
        ? { ...artifact, parts: artifact.parts.filter(({ content }) => content?.$case !== "text") }
        : artifact,
    );
  }

  /** Takes the artifacts of a whole task. Those that share an id, or have none, are all kept. */
  setAll(artifacts: readonly Artifact[], isFinished: boolean): void {
    const seen = new Set<string>();
    for (const [index, artifact] of artifacts.entries()) {
      const id = seen.has(artifact.artifactId) ? `${artifact.artifactId}#${index}` : artifact.artifactId;
      seen.add(id);
      if (this.#isPublic(artifact)) this.#set(id, artifact, isFinished);
    }
    this.#show();
  }

  /** Returns what is wrong with the update, if it does not fit the earlier ones. */
  update(artifact: Artifact, append: boolean, isLast: boolean): string | undefined {
    if (!this.#isPublic(artifact)) return undefined;
    const earlier = this.#byId.get(artifact.artifactId);
    const added = this.#dialect.publicParts(artifact.parts);
    const text = textIn(added);
    if (earlier === undefined || !append) {
      const previous = textIn(earlier?.parts);
      const built = this.#set(artifact.artifactId, artifact, isLast);
      built.lacksStart = append;
      this.#show();
      if (earlier === undefined || text.startsWith(previous)) return undefined;
      if (artifact.artifactId === "") return "it sent several artifacts without an id";
      if (this.#usesAppend || !continues(previous, text)) return undefined;
      built.pieces = [...earlier.pieces, text];
      return "it replaced an artifact with what seems to be its next piece, without append";
    }

    this.#usesAppend = true;
    const isLate = earlier.isFinished && added.length > 0;
    const needsFullDraft = earlier.parts.length === 0 || [...this.#byId.values()].at(-1) !== earlier;
    for (const part of added) earlier.parts.push(part);
    if (text !== "") earlier.pieces.push(text);
    earlier.hasToolTraffic ||= artifact.parts.some(this.#dialect.isToolTraffic);
    earlier.isFinished = isLast;
    if (needsFullDraft) this.#show();
    else this.#draft.append(text);
    return isLate ? "it continued an artifact after its last chunk" : undefined;
  }

  #isPublic(artifact: Artifact): boolean {
    if (!this.#dialect.isPrivate(artifact)) return true;
    if (this.private.push(artifact) > MAX_ARTIFACTS) this.private.shift();
    return false;
  }

  #set(id: string, artifact: Artifact, isFinished: boolean): BuiltArtifact {
    const parts = this.#dialect.publicParts(artifact.parts);
    const hasToolTraffic =
      this.#byId.get(id)?.hasToolTraffic === true || artifact.parts.some(this.#dialect.isToolTraffic);
    const built = { id, parts, pieces: [textIn(parts)].filter(Boolean), hasToolTraffic, isFinished, lacksStart: false };
    if (this.#byId.set(id, built).size > MAX_ARTIFACTS)
      throw new LimitExceeded(`it sent more than ${MAX_ARTIFACTS} artifacts`);
    return built;
  }

  #show(): void {
    const texts = this.current.map(({ parts }) => textIn(parts));
    this.#draft.replace(texts.filter(Boolean).join("\n\n"));
  }
}
