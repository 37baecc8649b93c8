/* The method `azure`: Entra ID tokens for Service Bus and Event Hubs (docs/sources/credentials.md#azure). */
#pragma once

#include "credentials/method.h"

extern const struct credential_method azure_method;
