#include "credentials/method.h"

#include "credentials/aws.h"
#include "credentials/azure.h"
#include "credentials/google.h"
#include "credentials/oauth2.h"

const struct credential_method *const credential_methods[] = {
    &aws_method, &azure_method, &google_method, &oauth2_method, NULL,
};

const struct credential_method *credential_method_find(struct span name) {
    const struct credential_method *const *m = credential_methods;
    while (*m != NULL && !span_equal_str(name, (*m)->name))
        m++;
    return *m;
}

const struct credential_option *credential_method_option(const struct credential_method *method,
                                                         struct span name) {
    for (const struct credential_option *o = method->options; o->name != NULL; o++)
        if (span_equal_str(name, o->name))
            return o;
    return NULL;
}
