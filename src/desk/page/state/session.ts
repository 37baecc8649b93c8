import { createContext, useContext } from 'react';
import type { Reply } from '../api/types';

export const SessionContext = createContext<Reply<'/session'> | null>(null);
export const useSession = () => useContext(SessionContext)!;
