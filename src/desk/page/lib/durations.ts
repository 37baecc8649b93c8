// The durations that a dialog offers, in seconds.

const HOUR = 3600;
export const DURATIONS: Record<string, number> = {
  '15 minutes': HOUR / 4,
  '1 hour': HOUR,
  '4 hours': 4 * HOUR,
  '12 hours': 12 * HOUR,
  '1 day': 24 * HOUR,
  '7 days': 7 * 24 * HOUR,
  '30 days': 30 * 24 * HOUR,
};
