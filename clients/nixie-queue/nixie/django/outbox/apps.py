from django.apps import AppConfig


class OutboxConfig(AppConfig):
    name = "nixie.django.outbox"
    label = "nixie_outbox"
