import { Card, Fact, Facts, PageHeader } from '../components/basics';

const SHORTCUTS = {
  '/': 'Search or filter',
  'j k': 'Next or previous row',
  x: 'Select the row; with Shift, a range',
  s: 'Send a sample',
  r: 'Redrive',
  d: 'Discard',
  u: 'Restore',
  e: 'Edit a message or the settings',
  p: 'Pause or resume',
  h: 'Park a key',
  n: 'Owner and note',
  'J K': 'Older or newer dead letter',
  t: 'Relative or exact times',
  '.': 'Refresh now',
  g: 'Then o, c, l, r, q, w, a or d: go to a screen',
};

const FILTERS = {
  '4711': 'A message ID, or text',
  '"card declined"': 'Text in a payload, key, error or stack trace',
  'queue:orders': 'One queue',
  'error:Timeout*': 'An error class, with a wildcard',
  'age:<2h': 'Died in the last two hours',
  'died:>14:03': 'Died after a time, written as the console shows it',
  'payload.user:7': 'A JSON field',
  'payload.items.sku:A7': 'A field of any item in an array',
  'payload.args.0:7': 'An argument of a Celery task; also kwargs.NAME',
  'payload."a.b":7': 'A name with dots, spaces or *',
  'header.region:eu': 'A header',
  '(a OR b) -c': 'Alternatives and negation',
};

const TERMS = {
  'Dead letter': 'A message that is no longer retried. It keeps its payload and history.',
  Cause: 'A group of retrying messages and dead letters with the same error.',
  Redrive: 'A job that sends dead letters again.',
  Sample: 'The first messages of a redrive, which test a fix.',
  Retrying: 'The latest attempt failed, and another one follows.',
  Failing: 'The retries of a cause keep failing.',
  Scheduled: 'Waiting for a time, without a failure.',
  Blocked: 'Parked, or behind an earlier message with the same key.',
};

export const Help = () => (
  <>
    <PageHeader title="Help" />
    <div className="columns">
      <div>
        <Card title="Search and filters">
          <Facts>
            {Object.entries(FILTERS).map(([filter, text]) => (
              <Fact key={filter} label={<code>{filter}</code>}>
                {text}
              </Fact>
            ))}
          </Facts>
        </Card>
        <Card title="Terms">
          <Facts>
            {Object.entries(TERMS).map(([name, text]) => (
              <Fact key={name} label={name}>
                {text}
              </Fact>
            ))}
          </Facts>
        </Card>
      </div>
      <Card title="Keyboard shortcuts">
        <Facts>
          {Object.entries(SHORTCUTS).map(([keys, text]) => (
            <Fact
              key={keys}
              label={keys.split(' ').map((key) => (
                <kbd key={key}>{key}</kbd>
              ))}
            >
              {text}
            </Fact>
          ))}
        </Facts>
      </Card>
    </div>
  </>
);
