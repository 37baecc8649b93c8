"""SQLite with a real health check, which Django has only for database servers."""
from django.db.backends.sqlite3 import base


class DatabaseWrapper(base.DatabaseWrapper):
    def is_usable(self):
        try:
            self.connection.execute("SELECT 1")
        except self.Database.Error:
            return False
        return True
