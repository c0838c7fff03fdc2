// The broker settings of verifiable topics.

export const verifiableSettings = {
  proofKeyFile: {
    type: 'string',
    default: '',
    doc: 'Ed25519 key (PEM) that signs verifiable topics; by default `proof.key` in the data directory',
  },
} as const
