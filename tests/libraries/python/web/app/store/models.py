from django.db import connection, models


class Order(models.Model):
    def charge(self):
        print(f"charged {self.pk}\n", end="", flush=True)
        connection.connection.close()  # unnoticed by Django, like a restart of the database
