export { GET } from '../../api/replies/[id]/route'

export const runtime = 'edge'
