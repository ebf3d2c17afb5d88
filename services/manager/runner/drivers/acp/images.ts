/** Sends the images of a turn to each conversation once, unless the model refuses them. */
import { readFileSync } from "node:fs";
import type { ContentBlock } from "@agentclientprotocol/sdk";
import type { RunnerContext } from "../../context.ts";
import type { AttachedFile } from "../../control/protocol.ts";
import type { Send } from "./recovery.ts";
import { refusesImages } from "../vendors.ts";

export class TurnImages {
  readonly #status: RunnerContext["status"];
  readonly #programTakesImages: boolean;
  #files: readonly AttachedFile[] = [];
  /** The session that has seen the files. */
  #sentTo: string | undefined;
  /** Set once the model has refused an image, although its program accepts them. */
  #isTextOnly = false;

  constructor(status: RunnerContext["status"], programTakesImages: boolean) {
    this.#status = status;
    this.#programTakesImages = programTakesImages;
  }

  startTurn(files: readonly AttachedFile[]): void {
    this.#files = files;
    this.#sentTo = undefined;
  }

  /** Returns the images that belong in the next prompt of a session, and records that it has seen them. */
  takeFor(sessionId: string): ContentBlock[] {
    const wantsImages = this.#programTakesImages && !this.#isTextOnly && this.#sentTo !== sessionId;
    const blocks = wantsImages ? this.#files.flatMap(imageBlocks) : [];
    this.#sentTo = sessionId;
    return blocks;
  }

  /** Makes `send` repeat a prompt without its images if the model refuses them. Its text has their paths. */
  withTextFallback(send: Send): Send {
    const sendWhatModelTakes: Send = async (sessionId, body) => {
      const attempt = await send(sessionId, body);
      const hasImages = this.#files.some(({ imageType }) => imageType !== undefined);
      if (!hasImages || attempt.ended === "normally" || !refusesImages(attempt)) return attempt;
      // The program has kept the image in this conversation. Errors that are no outage lead to a new one.
      if (this.#isTextOnly) return { ...attempt, outage: undefined };
      this.#isTextOnly = true;
      this.#status.warn("images", "its model takes no images, so it gets only their paths");
      return sendWhatModelTakes(sessionId, body);
    };
    return sendWhatModelTakes;
  }
}

const imageBlocks = ({ path, imageType: mimeType }: AttachedFile): ContentBlock[] =>
  mimeType === undefined ? [] : [{ type: "image", mimeType, data: readFileSync(path, "base64") }];
