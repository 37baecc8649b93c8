import { work } from '../../../clients/typescript/build/esm/index.js';
import { handle } from './shop.mjs';

await work('orders', (message) => handle(message.json()), { concurrency: 8 });
