// `npm run lint` in tests/desk generates schema.d.ts from src/api/openapi.json. The build ignores types and does not need it.
import type { components, paths } from './schema';

export type Schema = components['schemas'];
export type Attempt = Schema['Attempt'];
export type EffectiveSetting = Schema['EffectiveSetting'];
export type Group = Schema['Group'];
export type Job = Schema['Job'];
export type ListedQueue = Schema['ListedQueue'];
export type Message = Schema['Message'];
export type Plan = Schema['JobPlan'];
export type Queue = Schema['Queue'];
export type Role = Schema['Role'];

export type Method = 'get' | 'post' | 'put' | 'patch' | 'delete';
export type Path<M extends Method> = { [P in keyof paths]: paths[P][M] extends { responses: unknown } ? P : never }[keyof paths];

type JsonOf<Response> = Response extends { content: { 'application/json': infer Body } } ? Body : never;
/** The body of a successful reply. Progress replies are excluded, because the client follows them. */
export type Reply<P extends keyof paths, M extends Method = 'get'> = paths[P][M] extends { responses: infer R }
  ? Exclude<JsonOf<R[keyof R & (200 | 201 | 202)]>, { scan: number }>
  : never;
