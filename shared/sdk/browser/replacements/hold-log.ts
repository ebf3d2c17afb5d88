/** A web page has no files, so the messages that it holds when it is closed wait for their ack wait. */
export const openHoldLog = (): undefined => undefined;
