import { exercise } from '../../../lib/exercise'

export async function POST(request) {
  return Response.json(await exercise(await request.json()))
}
