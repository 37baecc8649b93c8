// Signing in: the token is exchanged for a cookie that no page can read.
import { post } from '../api.js';
import { field, h, here, to } from '../ui.js';

export function signIn() {
  const failed = h('p', { class: 'error', role: 'alert' });
  const enter = async (/** @type {SubmitEvent} */ e) => {
    e.preventDefault();
    const form = new FormData(/** @type {HTMLFormElement} */ (e.target));
    localStorage.setItem('actor', String(form.get('actor')));
    try {
      await post('/session', { token: String(form.get('token')) });
      if (here().path[0] === 'sign-in') location.hash = to(['']);
      else dispatchEvent(new HashChangeEvent('hashchange'));
    } catch (problem) {
      failed.textContent = /** @type {Error} */ (problem).message;
    }
  };
  return h('form', { class: 'sign-in', onsubmit: enter }, h('h1', {}, 'This server asks for a token'),
    field('Your name', h('input', { id: 'actor', name: 'actor', required: true, maxlength: 40, autocomplete: 'username', value: localStorage.getItem('actor') ?? '' }), 'Stands beside what you do, for those who come after you.'),
    field('Token', h('input', { id: 'token', name: 'token', type: 'password', required: true, autocomplete: 'current-password' }), 'A token from nixie token create, or the server token. The browser does not store it; the session lasts 12 hours.'),
    failed, h('div', { class: 'acts' }, h('button', { class: 'main' }, 'Sign in')));
}
