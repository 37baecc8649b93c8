import { createRoot } from 'react-dom/client';
import { App } from './app';
import { handleShortcut } from './shortcuts';
import './styles/base.css';
import './styles/layout.css';
import './styles/components.css';

addEventListener('keydown', handleShortcut);
createRoot(document.getElementById('app')!).render(<App />);
