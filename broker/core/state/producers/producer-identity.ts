/** Identity of a request on its producer's command lane (protocol.md 5). */
export interface ProducerIdentity {
  readonly id: number
  readonly epoch: number
  readonly sequence: number
}
