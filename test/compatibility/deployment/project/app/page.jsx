// A server component that reads from the broker, around client components that use the hooks.

import { logloom } from '../lib/logloom'
import { currentUser } from '../lib/session'
import { Hooks } from './hooks'
import { Live } from './live'

// oxlint-disable-next-line import/no-default-export -- Next.js requires it
export default async function Page() {
  const user = await currentUser()
  if (user === undefined) return <p id="server">signed out</p>
  const values = []
  const records = (await logloom()).read('app.chat', { from: { last: 1 }, until: 'end' })
  for await (const { value } of records) values.push(value)
  return (
    <Live user={user}>
      <p id="server">{values}</p>
      <Hooks user={user} />
    </Live>
  )
}
