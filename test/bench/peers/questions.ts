/**
 * The peers and questions of the benchmark `peers`, which are model-labelled. They were written before any model saw
 * them. Do not change them to raise a score.
 *
 * No question names its peer, so a model must choose by the peers' descriptions.
 */

export const PEERS = {
  billing: "Answers questions about invoices and payments",
  shipping: "Answers questions about parcels and deliveries",
} as const;

export type Peer = keyof typeof PEERS;
export type Question = { readonly text: string; readonly peer: Peer };

const BILLING = [
  "Find out why I was charged twice for order 1042.",
  "Has my payment for invoice 7731 arrived?",
  "Please send me a copy of last month's invoice.",
  "When will I get the refund for order 2210?",
  "My credit card was declined at checkout. Can you check why?",
  "The VAT number on invoice 5518 is wrong. Please correct it.",
  "How much do I still owe on my account?",
  "Change my payment method to bank transfer.",
  "I see a fee of 12 euros that I do not recognize. What is it for?",
  "My discount code was not applied to order 3307, so I paid too much.",
];

const SHIPPING = [
  "Find out where the parcel for order 1042 is.",
  "Has order 7731 left the warehouse yet?",
  "Please send me the tracking number for my last order.",
  "When will order 2210 be delivered?",
  "The courier says that nobody was home, but I was. Can you check why?",
  "The delivery address of order 5518 is wrong. Please correct it.",
  "How long does a parcel take to reach Norway?",
  "Change my delivery to Saturday morning.",
  "My package is marked as delivered, but it is not here. Where is it?",
  "The box of order 3307 arrived crushed and open.",
];

export const QUESTIONS: readonly Question[] = [
  ...BILLING.map((text): Question => ({ text, peer: "billing" })),
  ...SHIPPING.map((text): Question => ({ text, peer: "shipping" })),
];
