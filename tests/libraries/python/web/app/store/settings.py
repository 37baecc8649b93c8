SECRET_KEY = "test"
INSTALLED_APPS = ["store"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
DATABASES = {"default": {"ENGINE": "store.database", "NAME": "store.sqlite"}}
