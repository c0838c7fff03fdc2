// A client of the schema registry's HTTP API, and schemas for its tests.

export interface Reply {
  readonly status: number
  // biome-ignore lint/suspicious/noExplicitAny: each route has its own JSON
  readonly body: any
}

export class RegistryApi {
  private readonly url: string
  private readonly token: string | undefined

  /** `url` is the broker's, with either scheme. The token is sent as Confluent's clients send a password. */
  constructor(url: string, token?: string) {
    this.url = url.replace(/^ws/, 'http')
    this.token = token
  }

  /** `route` is a method and a path. */
  async call(route: string, body?: object): Promise<Reply> {
    const [method = '', path] = route.split(' ')
    const headers = {
      'content-type': 'application/vnd.schemaregistry.v1+json',
      ...(this.token && { authorization: `Basic ${btoa(`any:${this.token}`)}` }),
    }
    const response = await fetch(this.url + path, {
      method,
      headers,
      body: body ? JSON.stringify(body) : null,
    })
    const text = await response.text()
    return {
      status: response.status,
      body: response.ok && path?.endsWith('/schema') ? text : JSON.parse(text),
    }
  }

  /** The response, or its `error_code`. */
  async outcome(route: string, body?: object): Promise<Reply['body']> {
    const reply = await this.call(route, body)
    return reply.status === 200 ? reply.body : { error: reply.body.error_code }
  }

  /** @returns the id @throws the error's message */
  async register(subject: string, schema: string, more: object = {}): Promise<number> {
    const { status, body } = await this.call(
      `POST /subjects/${encodeURIComponent(subject)}/versions`,
      { schema, ...more },
    )
    if (status !== 200) throw new Error(`${body.error_code}: ${body.message}`)
    return body.id
  }
}

/** An Avro record of `int` fields. A name that ends with `?` has the default 0. */
export function avro(...fields: readonly string[]): string {
  const fieldOf = (name: string): object =>
    name.endsWith('?')
      ? { name: name.slice(0, -1), type: 'int', default: 0 }
      : { name, type: 'int' }
  return JSON.stringify({ type: 'record', name: 'R', fields: fields.map(fieldOf) })
}
