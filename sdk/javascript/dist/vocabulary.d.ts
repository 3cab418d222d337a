/** The members of `ISemantics.Format`, in order. */
export declare const formats: string[];
/** The contents of a model file. */
export type Model = {
    iri: string;
    properties: Property[];
};
type Property = {
    iri: string;
    kind?: string;
    unit?: string;
    exponent?: number;
    minimum?: number;
    maximum?: number;
};
/** Converts a property of a model file to the struct that `ISemantics` expects. */
export declare function propertyOf({ iri, kind, unit, exponent, minimum, maximum }: Property): {
    property: `0x${string}`;
    iri: string;
    kind: number;
    unit: string;
    exponent: number;
    minimum: bigint;
    maximum: bigint;
};
export {};
