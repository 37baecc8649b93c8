// Shows a stack trace with the application's frames highlighted and all others folded.
import { useState } from 'react';
import type { Attempt, Schema } from '../api/types';
import { count } from '../lib/format';
import { Card } from './basics';
import { CopyButton } from './code';

/** Python underlines the failing expression, which is misplaced once a line wraps. */
const CARETS = /^ +[~^]+\n/gm;

function LibraryFrames({ text, frames }: Schema['Trace']['blocks'][number]) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button className="fold" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {count(frames, 'library frame')}
      </button>
      {isOpen && <span className="library">{text}</span>}
    </>
  );
}

export function StackTrace({ attempt }: { attempt: Attempt }) {
  const blocks = attempt.trace?.blocks ?? [{ kind: 'text', text: attempt.detail ?? '', frames: 0 }];
  const hasApplication = blocks.some(({ kind }) => kind === 'application');
  return (
    <pre className="stack" tabIndex={0}>
      {blocks.map((block, index) => {
        if (block.kind === 'application') return <b key={index}>{block.text.replace(CARETS, '')}</b>;
        return block.kind === 'library' && hasApplication ? <LibraryFrames key={index} {...block} /> : block.text;
      })}
    </pre>
  );
}

export function TraceCard({ attempt }: { attempt: Attempt }) {
  const text = attempt.detail ?? '';
  const [isRaw, setRaw] = useState(false);
  const controls = (
    <>
      <button className="link" onClick={() => setRaw(!isRaw)}>
        {isRaw ? 'Fold library frames' : 'Raw'}
      </button>
      <CopyButton text={text} />
    </>
  );
  return (
    <Card title="Stack trace" aside={controls}>
      {isRaw ? (
        <pre className="stack raw" tabIndex={0}>
          {text}
        </pre>
      ) : (
        <StackTrace attempt={attempt} />
      )}
    </Card>
  );
}
