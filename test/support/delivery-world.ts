/** Fixture for durable delivery tests: a space, a controllable delivery service and member sessions. */
import { type DeliveryService, startDeliveryService } from "./barrier-caller.ts";
import { type Sessions, sessionsOf } from "./sessions.ts";
import { type SpaceOptions, type TestSpace, startSpace } from "./space.ts";

export type DeliveryWorld = {
  readonly space: TestSpace;
  readonly delivery: DeliveryService;
  readonly sessions: Sessions;
  readonly stop: () => Promise<void>;
};

/** Resolves once the service is ready. Cleans up if startup fails. */
export async function startDeliveryWorld(options: SpaceOptions = {}): Promise<DeliveryWorld> {
  const space = await startSpace(options);
  const delivery = startDeliveryService(space);
  const sessions = sessionsOf(space);
  const stop = async (): Promise<void> => {
    await sessions.closeAll();
    await delivery.kill("SIGTERM");
    await space.stop();
  };
  try {
    await delivery.ready();
  } catch (error) {
    await stop();
    throw error;
  }
  return { space, delivery, sessions, stop };
}
