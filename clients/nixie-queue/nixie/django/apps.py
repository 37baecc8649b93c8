from django.apps import AppConfig
from django.utils.module_loading import autodiscover_modules


class NixieConfig(AppConfig):
    name = "nixie.django"
    label = "nixie"

    def ready(self) -> None:
        autodiscover_modules("tasks")
