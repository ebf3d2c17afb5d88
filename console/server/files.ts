/** The routes with which a page uploads and downloads the files of messages. Both stream, with the user's own session. */
import { Readable } from "node:stream";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { z } from "zod";
import { parseJson } from "../../shared/core/contract/json.ts";
import { mediaTypeOf } from "../../shared/messaging/client/files/names.ts";
import { ArtifactPart } from "../../shared/messaging/contract/parts.ts";
import { Destination } from "../../shared/messaging/contract/recipients-shapes.ts";
import type { Login } from "./logins.ts";
import { trackStream } from "./stream/routes.ts";

const BYTES = "application/octet-stream";
const UploadArgs = z.object({ name: z.string(), to: Destination });

export function addFileRoutes(app: FastifyInstance, loginOf: (request: FastifyRequest) => Login): void {
  // In its own scope, so that every other route accepts only JSON.
  void app.register(async (scope) => {
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser(BYTES, async () => undefined);
    scope.post("/api/uploadFile", async (request, reply) => {
      const login = loginOf(request);
      const { name, to } = UploadArgs.parse(parseJson(decodeURIComponent(String(request.headers["x-console-args"]))));
      const options = { name, mediaType: mediaTypeOf(name), to, signal: trackStream(login, reply) };
      try {
        return await login.session.files.upload(request.raw.iterator({ destroyOnReturn: false }), options);
      } finally {
        // A browser reads a refusal only after it has sent the whole file.
        request.raw.resume();
      }
    });
  });

  app.post("/api/downloadFile", async (request, reply) => {
    const login = loginOf(request);
    const part = ArtifactPart.parse(request.body);
    const chunks = login.session.files.download(part, { signal: trackStream(login, reply) })[Symbol.asyncIterator]();
    // Only until the first chunk can an error be sent as a response. A later one breaks the connection.
    const first = await chunks.next();
    async function* allChunks(): AsyncGenerator<Uint8Array> {
      for (let next = first; next.done !== true; next = await chunks.next()) yield next.value;
    }
    return reply.type(BYTES).send(Readable.from(allChunks(), { objectMode: false }));
  });
}
