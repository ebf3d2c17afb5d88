/** What the parties of a ticket write. A ticket and each answer have about 550 bytes. */

export const PEERS = ["billing", "shipping"];
export const TICKET_MARK = "Where is my order?";
export const TICKET = `${TICKET_MARK} I paid last week. `.repeat(15).trim();
export const PEER_QUESTION = "What is the status of this order? ".repeat(5).trim();
export const FACT = "The parcel left on Monday. ".repeat(20).trim();
export const ANSWER = "It will arrive on Friday. ".repeat(21).trim();
