import { useState } from 'react';
import { get, post } from '../api/client';
import { Notice, PageHeader } from '../components/basics';
import { Input, useSubmit } from '../components/forms';
import { refresh } from '../state/resource';

const isNamedToken = (token: string) => /^nixie_[\da-f]{64}$/.test(token.trim());

/** Only loading the page lets the proxy send the browser to the identity provider. */
export const SignOnAgain = () => (
  <div className="card sign-in">
    <PageHeader title="Sign in">Your single sign-on session has ended.</PageHeader>
    <button className="primary" onClick={() => location.reload()}>
      Sign in again
    </button>
  </div>
);

/** Exchanges the token for a cookie that scripts cannot read. */
export function SignIn() {
  const [needsName, setNeedsName] = useState(false);
  const { error, isPending, onSubmit } = useSubmit(async ({ token }) => {
    await post('/session', {}, { token: token.trim() });
    await get('/session'); // Reports a cookie that the browser or a proxy dropped.
    refresh();
  });
  return (
    <form className="card sign-in" onSubmit={onSubmit}>
      <PageHeader title="Sign in">This server requires a token.</PageHeader>
      <Input
        name="token"
        label="Token"
        type="password"
        required
        autoComplete="current-password"
        help="A named token or the server token. The session lasts 12 hours."
        onInput={({ currentTarget: { value } }) => setNeedsName(value !== '' && !isNamedToken(value))}
      />
      {needsName && (
        <Input
          name="actor"
          label="Your name"
          required
          maxLength={40}
          autoComplete="username"
          defaultValue={localStorage.getItem('actor') ?? ''}
          help="Shown in the activity log, because the server token has no name."
        />
      )}
      {error && <Notice tone="bad">{error}</Notice>}
      <button className="primary" disabled={isPending}>
        Sign in
      </button>
    </form>
  );
}
