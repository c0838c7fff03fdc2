// The login that the guide's samples expect: the cookie `user`.

import { cookies } from 'next/headers'

export async function currentUser() {
  return (await cookies()).get('user')?.value
}
